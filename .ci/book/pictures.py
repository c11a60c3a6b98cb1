"""Takes the pictures of the manual from real runs. Usage: pictures.py GRUDGE [NAME…]

It needs Chromium on PATH. The picture `lost-write` installs a release of etcd from conda-forge.
"""

import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from markdown_it import MarkdownIt
from playwright.sync_api import Page, sync_playwright

DOCS = Path(__file__).resolve().parents[2] / "docs"
PAGE_WIDTH = 1100
STALE_READ = "raft --nodes 3 --faults partition:leader --bug raft-stale-read"

# What the escape sequences of a summary mean (ECMA-48, 8.3.117). Any other ends the style before it.
STYLES = {"1": "font-weight: bold; color: #fff", "31": "color: #ff7b8a", "32": "color: #5fd38d", "33": "color: #f0b849"}
TERMINAL = "margin: 0; padding: 18px; width: max-content; background: #14171c; color: #dde; font: 14px/1.45 'DejaVu Sans Mono'"
JOB_PAGE = """
body { margin: 20px; font: 14px/1.5 'DejaVu Sans'; color: #1f2328 }
table { border-collapse: collapse }
th, td { border: 1px solid #d1d9e0; padding: 5px 12px }
pre { padding: 12px; background: #f6f8fa; white-space: pre-wrap }
"""


@dataclass
class Studio:
    grudge: Path
    folder: Path
    page: Page

    def run(self, arguments: str, exit_code: int) -> str:
        variables = os.environ | {"CLICOLOR_FORCE": "1", "COLUMNS": "100"}
        command = [str(self.grudge), *arguments.split()]
        result = subprocess.run(command, cwd=self.folder, env=variables, capture_output=True, text=True, check=False)
        if result.returncode != exit_code:
            sys.exit(f"grudge {arguments} has ended with {result.returncode} instead of {exit_code}:\n{result.stderr}")
        return result.stdout

    def report_address(self) -> str:
        [report] = self.folder.glob("store/*/latest/report.html")
        return report.as_uri()

    def photograph(self, address: str, file: Path, height: int) -> None:
        self.page.set_viewport_size({"width": PAGE_WIDTH, "height": height})
        self.page.goto(address)
        self.page.screenshot(path=file)


def coloured(output: str) -> str:
    def span(sequence: re.Match[str]) -> str:
        return f'<span style="{STYLES[sequence[1]]}">' if sequence[1] in STYLES else "</span>"

    return re.sub(r"\x1b\[([\d;]*)m", span, html.escape(output))


def terminal(studio: Studio, file: Path) -> None:
    output = studio.run(f"test {STALE_READ} --concurrency 30 --fail-fast", exit_code=1)
    studio.page.set_content(f'<pre style="{TERMINAL}">{coloured(output.rstrip())}</pre>')
    studio.page.locator("pre").screenshot(path=file)


def report(studio: Studio, file: Path) -> None:
    studio.run(f"sim {STALE_READ} --seed 3", exit_code=1)
    studio.photograph(studio.report_address(), file, height=710)


def lost_write(studio: Studio, file: Path) -> None:
    studio.run("sim etcd-14370 --seed 0", exit_code=1)
    studio.photograph(studio.report_address(), file, height=1330)


def two_nights(studio: Studio) -> None:
    """Runs the two nights of `nightly.md`."""
    suite = (DOCS / "nightly.md").read_text().split("file=chaos/nightly.toml\n")[1].split("```")[0]
    (studio.folder / "nightly.toml").write_text(suite)
    studio.run("suite nightly.toml --sim --seed 1", exit_code=0)

    (studio.folder / "nightly.toml").write_text(suite.replace("set = {", 'set = { bugs = ["raft-stale-read"],'))
    studio.run("suite nightly.toml --sim --seed 2 --against store --summary summary.md", exit_code=1)


def job_summary(studio: Studio, file: Path) -> None:
    two_nights(studio)

    summary = MarkdownIt().enable("table").render((studio.folder / "summary.md").read_text())
    studio.page.set_viewport_size({"width": PAGE_WIDTH, "height": 600})
    studio.page.set_content(f"<style>{JOB_PAGE}</style>{summary}")
    studio.page.screenshot(path=file)


def serve(studio: Studio, file: Path) -> None:
    two_nights(studio)

    command = [str(studio.grudge), "serve", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, cwd=studio.folder, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            [address] = re.findall(r"http://\S+", server.stdout.readline())
            studio.photograph(address, file, height=860)
        finally:
            server.terminate()


PICTURES: dict[str, Callable[[Studio, Path], None]] = {
    "terminal": terminal,
    "report": report,
    "lost-write": lost_write,
    "job-summary": job_summary,
    "serve": serve,
}


def main() -> None:
    grudge = Path(sys.argv[1]).resolve()
    chromium = shutil.which("chromium") or sys.exit("Chromium is not on PATH")

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium)
        for name in sys.argv[2:] or PICTURES:
            with tempfile.TemporaryDirectory() as folder:
                studio = Studio(grudge, Path(folder), browser.new_page())
                PICTURES[name](studio, DOCS / "images" / f"{name}.png")


if __name__ == "__main__":
    main()
