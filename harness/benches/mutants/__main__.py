"""Measures `grudge explore` on defects that a program has made: small changes to `raft` and `zab`.

    mutants draw N    lists those of the first N mutants that have no row in `labels.csv`
    mutants build     builds a binary that has the harmful ones behind a switch
    mutants screen    labels those as obvious that a run without faults shows
    mutants search    searches for each of the others, and prints a table in Markdown

The search may be tuned on one half of the mutants. The other half, `search --unseen`, is only for the figure that is
published, and its table names no mutant. A search without any mutant is the control, and must find nothing.

`sites.py` says how mutants are made, and `labels.py` which of them count. A mutant whose code is rewritten drops out;
`draw` and `screen` add others. `--checkout DIR --folder DIR` measures another commit, back to 545e83f.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import labels
from build import Build
from labels import Kind, Label
from results import Results
from runs import NONE, CalmRun, Mutated, Result, Search, mutated
from sites import Mutant, all_mutants

CHECKOUT = Path(__file__).resolve().parents[3]

# A run of programs costs far more than one of state machines, so front ends meet only these workloads.
FRONT_END_WORKLOADS = {"register", "set", "multi", "lock", "lease", "watch", "session", "persistent-watch"}


def screen(grudge: Mutated, mutants: dict[Mutant, int]) -> None:
    """Gives each mutant a run without faults of every workload in which it acts."""
    runs = [
        CalmRun(system, workload, as_programs)
        for system in sorted({mutant.area.system for mutant in mutants})
        for workload in grudge.workloads(system)
        for as_programs in (False, True)
        if not as_programs or workload in FRONT_END_WORKLOADS
    ]
    acting = {run: grudge.survey(run) for run in runs}

    for mutant, number in mutants.items():
        place = (mutant.area.system, mutant.area.part == "front end")
        own = [run for run in runs if (run.system, run.as_programs) == place and number in acting[run]]

        if shown_by := next((run for run in own if grudge.shows(number, run)), None):
            labels.change(mutant.id, Label(Kind.OBVIOUS, f"`{shown_by.workload}` shows it."))


def print_table(searches: dict[Mutant, Search]) -> None:
    def row(name: str, own: list[Search]) -> None:
        counts = Counter(search.result for search in own)
        times = [search.seconds for search in own if search.result == Result.FOUND]
        median = f"{statistics.median(times):.1f} s" if times else ""
        print(f"| {name} | {len(own)} | " + " | ".join(str(counts[result]) for result in Result) + f" | {median} |")

    print("| part | mutants | " + " | ".join(result.value for result in Result) + " | median of those found |")
    print("|---|" + "---:|" * (len(Result) + 2))
    for part in sorted({mutant.area.part for mutant in searches}):
        row(part, [search for mutant, search in searches.items() if mutant.area.part == part])
    row("**all**", list(searches.values()))


def search(binary: Path, mutants: dict[Mutant, int], options: argparse.Namespace) -> None:
    arguments = ["--seed", str(options.seed), *(["--without", options.without] if options.without else [])]
    results = Results(options.results)

    def outcome_of(name: str, number: int, system: str) -> Search:
        if name in results.earlier:
            return results.earlier[name]

        with mutated(binary) as grudge:
            outcome = grudge.search(number, [system, *arguments], options.budget)

        results.add(name, outcome)
        return outcome

    def search_for(mutant: Mutant) -> Search:
        outcome = outcome_of(mutant.id, mutants[mutant], mutant.area.system)

        result = f"{outcome.result.value} {outcome.seconds:.1f} s"
        line = result if options.unseen else f"{mutant.id} {result} [{outcome.finding}] {mutant}"
        print(line, file=sys.stderr, flush=True)
        return outcome

    def control(system: str) -> None:
        outcome = outcome_of(system, NONE, system)
        assert outcome.result != Result.FOUND, f"the search of {system} fails without a mutant: {outcome.finding}"

    with ThreadPoolExecutor(options.jobs) as pool:
        list(pool.map(control, {mutant.area.system for mutant in mutants}))
        print_table(dict(zip(mutants, pool.map(search_for, mutants), strict=True)))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("step", choices=["draw", "build", "screen", "search"])
    parser.add_argument("count", nargs="?", type=int, help="the number of mutants to draw")
    parser.add_argument("--checkout", type=Path, default=CHECKOUT, help="the sources to mutate")
    parser.add_argument("--folder", type=Path, default=CHECKOUT / "target" / "mutants", help="that of the build")
    parser.add_argument("--unseen", action="store_true", help="search for the other half")
    parser.add_argument("--only", nargs="+", help="the mutants with these ids")
    parser.add_argument("--budget", type=int, default=120, help="seconds of processor time for each search")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="searches at a time")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--without", help="parts of the search to switch off")
    parser.add_argument("--results", type=Path, default=Path(os.devnull), help="a file from which to continue")
    return parser.parse_args()


def main() -> None:
    options = parse_arguments()
    mutants = all_mutants(options.checkout)
    known = labels.read()
    if options.step == "draw":
        return print(*(f"{it.id} {it}" for it in mutants[: options.count] if it.id not in known), sep="\n")

    harmful = {name for name, label in known.items() if label.kind == Kind.HARMFUL}
    mutants = [mutant for mutant in mutants if mutant.id in harmful]
    if gone := len(harmful) - len(mutants):
        print(f"{gone} harmful mutants are left out, since their code has changed", file=sys.stderr)

    build = Build(options.folder)
    if options.step == "build":
        broken = build.make(options.checkout, mutants)
        for mutant in broken if options.checkout == CHECKOUT else []:
            labels.change(mutant.id, Label(Kind.BROKEN, "The compiler points at it."))
        return

    numbers = build.numbers()
    chosen = {mutant: numbers[mutant.id] for mutant in mutants if mutant.id in (options.only or numbers)}
    if options.step == "screen":
        with mutated(build.binary) as grudge:
            return screen(grudge, chosen)

    search(build.binary, {it: number for it, number in chosen.items() if it.is_unseen == options.unseen}, options)


main()
