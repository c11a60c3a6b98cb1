"""Checks the links within a built book, whose anchors may differ from GitHub's. Usage: check_links.py FOLDER"""

import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: list[str] = []
        self.feed(file.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if value and name == "id")
        self.links.extend(value for name, value in attrs if value and name in ("href", "src"))


def broken_links(folder: Path) -> Iterator[str]:
    pages = {file.name: Page(file) for file in sorted(folder.glob("*.html")) if file.name != "404.html"}
    if not pages:
        yield f"{folder} has no pages"

    for name, page in pages.items():
        for link in map(urlsplit, page.links):
            target = unquote(link.path) or name
            exists = unquote(link.fragment) in pages[target].anchors if target in pages else (folder / target).exists()
            if not link.scheme and not exists:
                yield f"{name}: {link.geturl()} leads nowhere"


if __name__ == "__main__":
    sys.exit("\n".join(broken_links(Path(sys.argv[1]))) or None)
