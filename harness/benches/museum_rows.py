"""Decides whether a run shows the defect of a row of the museum."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

HARNESS = Path(__file__).resolve().parent.parent
MUSEUM = HARNESS / "museum"

# The anomalies by which the checks of different workloads say that acknowledged data is gone.
LOSSES = {"lost", "lost write", "lost-write", "missing update"}


def description_of(row: str) -> dict[str, Any]:
    return tomllib.loads((MUSEUM / row / "row.toml").read_text())


def control_options(row: str) -> list[str]:
    """Returns the options of a test that choose the repaired release or the safe setting of a row."""
    control = description_of(row)["control"]
    options = [f"--set={name}={value}" for name, value in control.pop("parameters", {}).items()]
    return options + [f"--{name}={str(value).lower()}" for name, value in control.items()]


def checks_of(run: Path) -> list[dict[str, Any]]:
    checks: list[dict[str, Any]] = json.loads((run / "results.json").read_text())["judgements"]
    return checks


def is_loss(finding: str) -> bool:
    return finding.partition(": ")[2] in LOSSES


def findings_of(row: str, run: Path) -> set[str]:
    """Returns the findings of a run that a row expects. A search chooses its workloads, so any loss stands for a loss."""
    expect = description_of(row)["expect"]
    expected = expect if isinstance(expect, list) else [expect]

    names: set[str] = set()
    for check in (check for check in checks_of(run) if "witness" in check and not check["finding"]):
        anomalies = [check.get("anomaly"), *(further["anomaly"] for further in check.get("further", []))]
        anomalies += [check.get("detail"), f"{check.get('anomaly')}: {check.get('detail')}"]
        names |= {check["checker"], *(f"{check['checker']}: {anomaly}" for anomaly in anomalies)}

    expects_loss = any(map(is_loss, expected))
    return {name for name in names if name in expected or (expects_loss and is_loss(name))}


def is_expected(row: str, run: Path) -> bool:
    """Returns true if a run has a finding of a row, with the row's evidence in a log."""
    described = description_of(row)
    logs = [log.read_text(errors="replace") for log in run.glob("nodes/*/log")]
    required = [described[key] for key in ("evidence", "precondition") if key in described]

    # A script knows which of ZooKeeper's servers it leaves behind, but a search may choose any.
    required = [re.sub(r"(?<=peer sid: )\d+", "", text) for text in required]
    has_evidence = all(any(re.search(text, log) for log in logs) for text in required)
    return bool(findings_of(row, run)) and has_evidence


def is_decided(run: Path, findings: set[str]) -> bool:
    """Returns true unless a run has halted, or the check of one of these findings has no verdict in it."""
    checkers = {"simulation", *(finding.partition(":")[0] for finding in findings)}
    return not any(check["checker"] in checkers and check["verdict"] == "unknown" for check in checks_of(run))


def fails_control(grudge: str, row: str, run: Path) -> bool:
    """Returns true if the test of a run may have the same finding with the row's repair, and so show another defect."""
    findings = findings_of(row, run)
    command = [grudge, "sim" if (run / "world").exists() else "test", str(run / "test.toml"), *control_options(row)]

    with tempfile.TemporaryDirectory() as store:
        ended = subprocess.run([*command, "--quiet", "--store", store], stdout=subprocess.DEVNULL, check=False)
        if ended.returncode not in (0, 1, 2):
            print(f"the control cannot be run, so the finding does not count: {' '.join(command)}", file=sys.stderr)
            return True

        again = next(Path(store).glob("*/latest"))
        return is_expected(row, again) or not is_decided(again, findings)


def is_hit(grudge: str, row: str, run: Path) -> bool:
    """Returns true if a run shows the defect of a row, and no other with the same finding."""
    return is_expected(row, run) and not fails_control(grudge, row, run)


def kept_runs(store: Path) -> list[Path]:
    """Returns the complete folders of runs that the searches in a store have kept so far."""
    return sorted(report.parent for report in store.glob("explore-*/2*/*/2*/report.html"))


def symptom_of(sign: dict[str, Any]) -> str:
    """Returns the name of the finding of a sign in `explore.json`."""
    return ": ".join(filter(None, map(sign["symptoms"][0].get, ["check", "anomaly"])))
