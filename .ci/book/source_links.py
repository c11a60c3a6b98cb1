"""A preprocessor for mdBook. It points the links that leave the book at the repository.

GRUDGE_SOURCE_URL is the address of the repository's files. Without it, the links lead to this checkout.
"""

import json
import os
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

RELATIVE_LINK = re.compile(r"(?<=\]\()[^)#:\s]+(?=[)#])")


def chapters_of(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters_of(item["Chapter"]["sub_items"])


def main() -> None:
    context, book = json.load(sys.stdin)
    chapters = list(chapters_of(book["items"]))
    pages = {chapter["source_path"] for chapter in chapters}

    # mdBook turns a relative link to Markdown into one to HTML, so these need a scheme.
    source = os.environ.get("GRUDGE_SOURCE_URL") or Path(context["root"]).resolve().parent.as_uri()

    def address(link: re.Match[str]) -> str:
        if link[0] in pages or link[0].endswith((".png", ".svg")):
            return link[0]
        return f"{source}/{posixpath.normpath('docs/' + link[0])}"

    for chapter in chapters:
        chapter["content"] = RELATIVE_LINK.sub(address, chapter["content"])
    json.dump(book, sys.stdout)


# mdBook first asks with arguments whether a renderer is supported, and all are.
if __name__ == "__main__" and len(sys.argv) == 1:
    main()
