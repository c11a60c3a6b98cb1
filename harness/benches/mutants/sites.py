"""Finds the places where one small change can be made to the replicas, and writes all changes behind a switch.

The protocols, the stores, the log and the front ends have about 3,100 possible changes of these kinds:

- a condition, or one operand of `&&` or `||`, is always true or always false;
- a comparison gives the other result for equal values;
- a statement is left out;
- `+ 1` or `- 1` is left out;
- `min` or `max` always returns the same operand.

The id of a mutant is a hash of its function and its code, and decides both the order of drawing and its half. The
switch exists only in a copy of the checkout, and in no release.

Putting all mutants into one program is the method of Untch, Offutt and Harrold, "Mutation Analysis Using Mutant
Schemata", 1993.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))


@dataclass(frozen=True)
class Area:
    """Source files below `nodes/` that are one part of a system."""

    system: str
    part: str
    patterns: tuple[str, ...]


AREAS = [
    Area("raft", "protocol", ("raft/src/raft/**/*.rs", "core/src/replica/roster.rs")),
    Area("raft", "store", ("raft/src/kv/**/*.rs", "core/src/replica/request_id.rs")),
    Area("raft", "log", ("core/src/storage/**/*.rs",)),
    Area("raft", "front end", ("etcd/src/services/*.rs", "etcd/src/service.rs", "etcd/src/convert.rs")),
    Area("zab", "protocol", ("zab/src/zab/**/*.rs",)),
    Area("zab", "store", ("zab/src/znode/**/*.rs",)),
    Area("zab", "front end", tuple(f"zab/src/zookeeper/{name}.rs" for name in ("server", "session", "wire"))),
]

# The same folders in 545e83f, whose search is the baseline. It has all replicas in one crate.
FORMER_FOLDERS = {
    "raft/src/raft/": "src/protocols/raft/",
    "raft/src/kv/": "src/stores/kv/",
    "zab/src/zab/": "src/protocols/zab/",
    "zab/src/znode/": "src/stores/znode/",
    "zab/src/zookeeper/": "src/frontends/zookeeper/",
    "etcd/src/": "src/frontends/etcd/",
    "core/src/": "src/",
}

# A change to a test, a check, a planted bug or a report to the harness would be no defect of the replica.
SPARED_FILES = re.compile(r"(^|/)(tests?|invariants|audit)(/|\.rs$)")
SPARED_FUNCTIONS = {"check", "audit", "audit_at_rest", "audit_step", "is_index_whole", "fmt", "has_bug"}
SPARED_CODE = re.compile(r"Bug::|Failpoint::|ReplicaEvent::|record_violation|tracing::")

COMPARISONS = {"<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
STATEMENTS = {"call_expression", "assignment_expression", "compound_assignment_expr", "try_expression"}


class Change(Enum):
    """The kinds of changes, as they are described."""

    NEVER = "this is always false"
    ALWAYS = "this is always true"
    NO_MATCH = "this never matches"
    BOUNDARY = "equal values give the other result"
    SKIP = "this statement is left out"
    ZERO = "the 1 becomes 0"
    FIRST = "the result is always the first operand"
    SECOND = "the result is always the second operand"


@dataclass(frozen=True)
class Mutant:
    """One change at one place. Its id stays the same while its function keeps the changed code."""

    id: str
    area: Area
    file: Path
    function: str
    change: Change
    code: str
    span: tuple[int, int]
    lines: range

    @property
    def is_unseen(self) -> bool:
        """True for the half on which the search must not be tuned. The order of ids says nothing about it."""
        return int(self.id, 16) % 2 == 1

    def __str__(self) -> str:
        return f"{self.file}:{self.lines.start} in {self.function}: `{self.code}`: {self.change.value}"


def text_of(node: Node | None) -> str:
    return node.text.decode() if node and node.text else ""


def field(node: Node, name: str) -> Node:
    child = node.child_by_field_name(name)
    assert child is not None, f"{node.type} has no {name}"
    return child


def lines_of(node: Node) -> range:
    return range(node.start_point[0] + 1, node.end_point[0] + 2)


def operator_of(node: Node) -> str:
    return text_of(field(node, "operator")) if node.type == "binary_expression" else ""


def limit_of(node: Node) -> str | None:
    """Returns `min` or `max` for a call of that method with one argument."""
    if node.type != "call_expression" or field(node, "arguments").named_child_count != 1:
        return None

    name = text_of(field(node, "function").child_by_field_name("field"))
    return name if name in ("min", "max") else None


def changes_of_condition(node: Node) -> Iterator[Change]:
    """Yields the changes that a node has because its parent takes it for a condition."""
    parent = node.parent
    assert parent is not None
    is_condition = parent.type in ("if_expression", "match_pattern") and parent.child_by_field_name("condition") == node
    is_last_of_chain = parent.type == "let_chain" and node.next_named_sibling is None

    if node.type == "let_condition":
        if is_condition or is_last_of_chain:
            yield Change.NO_MATCH
    elif node.type == "let_chain":
        return
    elif is_condition:
        yield from (Change.NEVER, Change.ALWAYS)
    elif parent.type == "let_chain" or (operator_of(parent) == "&&" and operator_of(node) != "&&"):
        yield Change.ALWAYS
    elif operator_of(parent) == "||" and operator_of(node) != "||":
        yield Change.NEVER


def changes_of(node: Node) -> Iterator[Change]:
    """Yields the changes of a node, the innermost first."""
    if operator_of(node) in COMPARISONS:
        yield Change.BOUNDARY
    elif operator_of(node) in ("+", "-") and text_of(field(node, "right")) == "1":
        yield Change.ZERO
    elif limit_of(node):
        yield from (Change.FIRST, Change.SECOND)
    elif node.type == "expression_statement" and node.named_children[0].type in STATEMENTS:
        yield Change.SKIP

    yield from changes_of_condition(node)


def is_test(node: Node) -> bool:
    attribute = node.prev_named_sibling
    while attribute is not None and attribute.type in ("attribute_item", "line_comment"):
        if "cfg(test)" in text_of(attribute):
            return True
        attribute = attribute.prev_named_sibling
    return False


def functions_in(node: Node) -> Iterator[Node]:
    for child in (child for child in node.named_children if not is_test(child)):
        if child.type != "function_item":
            yield from functions_in(child)
        elif text_of(field(child, "name")) not in SPARED_FUNCTIONS and not re.match(r"[^{]*\bconst fn", text_of(child)):
            yield child


def code_in(node: Node) -> Iterator[Node]:
    """Yields the nodes of a function that may be changed."""
    for child in node.named_children:
        is_planted = child.type == "if_expression" and "Bug::" in text_of(field(child, "condition"))
        if child.type in ("const_item", "array_type", "macro_invocation") or is_planted:
            continue

        if not SPARED_CODE.search(text_of(child)):
            yield child
        yield from code_in(child)


def mutants_of(root: Path, file: Path, area: Area) -> Iterator[Mutant]:
    repeats: Counter[str] = Counter()

    for function in functions_in(PARSER.parse((root / file).read_bytes()).root_node):
        name = text_of(field(function, "name"))
        for node in code_in(function):
            code = " ".join(text_of(node).split())
            for change in changes_of(node):
                key = f"{file.parent.name}/{file.name} {name} {change.name} {code}"
                repeats[key] += 1

                digest = hashlib.sha256(f"{key} {repeats[key]}".encode()).hexdigest()[:8]
                yield Mutant(digest, area, file, name, change, code, node.byte_range, lines_of(node))


def has_one_crate(root: Path) -> bool:
    return not (root / "nodes" / "core").exists()


def files_of(root: Path, pattern: str) -> Iterator[Path]:
    if has_one_crate(root):
        folder = next(folder for folder in FORMER_FOLDERS if pattern.startswith(folder))
        pattern = FORMER_FOLDERS[folder] + pattern.removeprefix(folder)
    return (path.relative_to(root) for path in (root / "nodes").glob(pattern))


def all_mutants(root: Path) -> list[Mutant]:
    """Returns the mutants of a checkout in the order of their ids, which is as good as random."""
    mutants: list[Mutant] = []
    for area in AREAS:
        files = (file for pattern in area.patterns for file in files_of(root, pattern))
        for file in (file for file in files if not SPARED_FILES.search(str(file))):
            mutants += mutants_of(root, file, area)
    return sorted(mutants, key=lambda mutant: mutant.id)


class Schema:
    """Writes one file with its mutants. Every line keeps its number, so that errors and panics name the right place."""

    def __init__(self, source: bytes, switch: str, numbers: dict[Mutant, int]) -> None:
        self.source = source
        self.switch = switch
        self.numbers = {(mutant.span, mutant.change): number for mutant, number in numbers.items()}

    def text(self) -> str:
        root = PARSER.parse(self.source).root_node
        return self.source[: root.start_byte].decode() + self.render(root) + self.source[root.end_byte :].decode()

    def render(self, node: Node, replaced: dict[Node, str] | None = None) -> str:
        """Returns the code of a node. The children in `replaced` become other text."""
        parts = []
        end = node.start_byte
        for child in node.children:
            parts.append(self.source[end : child.start_byte].decode())
            parts.append(replaced[child] if replaced and child in replaced else self.mutated(child))
            end = child.end_byte
        return "".join(parts) + self.source[end : node.end_byte].decode()

    def mutated(self, node: Node) -> str:
        span = node.byte_range
        is_chosen = any((span, change) in self.numbers for change in Change)
        changes = [change for change in changes_of(node) if (span, change) in self.numbers] if is_chosen else []

        code = self.render(node)
        for change in changes:
            code = self.apply(change, self.numbers[span, change], node, code)
        return code

    def apply(self, change: Change, number: int, node: Node, code: str) -> str:
        switch = self.switch
        match change:
            case Change.NEVER | Change.ALWAYS:
                return f"{switch}::{change.name.lower()}({number}, {code})"
            case Change.NO_MATCH:
                return f"{code} && !{switch}::acts({number})"
            case Change.SKIP:
                return f"if !{switch}::acts({number}) {{ {code} }}"
            case Change.ZERO:
                return self.render(node, {field(node, "right"): f"(if {switch}::acts({number}) {{ 0 }} else {{ 1 }})"})
            case Change.BOUNDARY:
                operands = self.render(node, {field(node, "operator"): "), &("})
                return f"{switch}::boundary({number}, &({operands}), PartialOrd::{COMPARISONS[operator_of(node)]})"
            case Change.FIRST | Change.SECOND:
                return self.limit(node)

    def limit(self, node: Node) -> str:
        """Writes both changes of a `min` or `max` at once. No mutant has the number 0."""
        method = field(node, "function")
        dot, name = method.children[-2:]
        operands = self.render(node, {method: self.render(method, {dot: ", ", name: ""})})

        prefers_second = "lt" if limit_of(node) == "max" else "gt"
        numbers = [self.numbers.get((node.byte_range, change), 0) for change in (Change.FIRST, Change.SECOND)]
        return f"{self.switch}::limit({numbers}, {operands}, PartialOrd::{prefers_second})"
