"""Measures `grudge check` beside Porcupine, on histories of one register whose five values repeat.

Both are whole programs that read the same file, and they take turns. A history counts with the best of its rounds, and a
row of the table with the median of its histories.
"""

import argparse
import heapq
import itertools
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

MODULE = "github.com/anishathalye/porcupine"
CLIENTS = 10
VALUES = 5
ROUNDS = 5
# The seconds after which a program is stopped. It then counts with this time.
LIMIT = 3.0


@dataclass(frozen=True)
class Load:
    operations: int
    names: list[str]
    unknown_percent: int


def write_history(path: Path, load: Load, seed: int) -> None:
    """Simulates clients that call without a pause. Half of the calls with an unknown outcome take effect."""
    rng = random.Random(seed)
    pending = sorted((rng.random(), 0.0, process) for process in range(CLIENTS))
    events: list[tuple[float, str]] = []
    held = ""

    for _ in range(load.operations):
        effect, start, process = heapq.heappop(pending)
        end = effect + rng.random()
        name = rng.choice(load.names)
        old, new = (str(rng.randint(1, VALUES)) for _ in range(2))

        is_unknown = rng.randrange(100) < load.unknown_percent
        is_refused = name == "cas" and old != held
        is_dropped = is_unknown and rng.random() < 0.5
        if name != "read" and not is_refused and not is_dropped:
            held = new

        argument = {"read": "", "write": new, "cas": f'"[{old},{new}]"'}[name]
        outcome = "info" if is_unknown else "fail" if is_refused else "ok"
        result = held if name == "read" and not is_unknown else argument
        events.append((start, f"{process},invoke,{name},{argument}\n"))
        events.append((end, f"{process},{outcome},{name},{result}\n"))

        # As in Jepsen, a client goes on as a new process after an unknown outcome.
        next_start = end + 0.001
        heapq.heappush(pending, (next_start + rng.random(), next_start, process + CLIENTS * is_unknown))

    path.write_text("process,type,f,value\n" + "".join(row for _, row in sorted(events)))


def build_peer(checkout: Path, folder: Path) -> Path:
    shutil.copy(Path(__file__).with_name("main.go"), folder)
    module = f'module peer\ngo 1.18\nrequire {MODULE} v0.0.0\nreplace {MODULE} => "{checkout.resolve()}"\n'
    (folder / "go.mod").write_text(module)

    subprocess.run(["go", "build"], cwd=folder, check=True)
    return folder / "peer"


def seconds(command: list[Path | str]) -> float:
    """Runs a checker, which has to say `valid`."""
    began = time.perf_counter()
    try:
        subprocess.run(command, capture_output=True, check=True, timeout=LIMIT)
    except subprocess.TimeoutExpired:
        return LIMIT
    return time.perf_counter() - began


def best_seconds(commands: list[list[Path | str]]) -> list[float]:
    best = [seconds(command) for command in commands]
    for _, (at, command) in itertools.product(range(ROUNDS - 1), enumerate(commands)):
        if best[at] < LIMIT:
            best[at] = min(best[at], seconds(command))
    return best


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("grudge", type=Path)
    parser.add_argument("porcupine", type=Path, help=f"a checkout of {MODULE}")
    parser.add_argument("--operations", type=int, default=10_000)
    parser.add_argument("--histories", type=int, default=5)
    options = parser.parse_args()

    print("| operations | unknown | Grudge | Porcupine | stopped | ratio | least ratio |\n|---" + "|---:" * 6 + "|")
    with tempfile.TemporaryDirectory() as folder:
        peer = build_peer(options.porcupine, Path(folder))
        history = Path(folder) / "history.csv"

        for names, percent in itertools.product([["read", "write"], ["read", "write", "cas"]], [0, 2, 5]):
            times = []
            for seed in range(options.histories):
                write_history(history, Load(options.operations, names, percent), seed)
                times.append(best_seconds([[options.grudge.resolve(), "check", history], [peer, history]]))

            ours, theirs = zip(*times, strict=True)
            ratios = [their / our for our, their in times]
            cells = [", ".join(names), f"{percent} %", *(f"{statistics.median(it):.3f} s" for it in (ours, theirs))]
            cells += [str(theirs.count(LIMIT)), f"{statistics.median(ratios):.1f}", f"{min(ratios):.1f}"]
            print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
