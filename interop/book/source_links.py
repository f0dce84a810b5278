"""An mdBook preprocessor. The site has only docs/, so a link to another file of the repository becomes its text and path."""

import json
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

# Code is matched first, so that what looks like a link inside it stays as it is.
CODE_OR_LINK = re.compile(r"(?s:```.*?```)|`[^`\n]*`|\[(?P<text>[^\[\]]*)\]\((?P<target>\.\./[^)#\s]*)[^)\s]*\)")


def rewrite(markdown: str, page: str, repository: Path) -> str:
    """Replaces the links that leave docs/. Exits if such a link names no file."""

    def replace(match: re.Match[str]) -> str:
        if match["target"] is None:
            return match[0]
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page), match["target"]))
        if path.split("/")[0] == "docs":
            return match[0]
        if not (repository / path).exists():
            sys.exit(f"docs/{page}: broken link to {path}")
        return f"`{path}`" if path.endswith(match["text"].strip("`")) else f"{match['text']} (`{path}`)"

    return CODE_OR_LINK.sub(replace, markdown)


def rewrite_chapters(items: list[Any], repository: Path) -> None:
    for item in items:
        if isinstance(item, dict) and (chapter := item.get("Chapter")):
            chapter["content"] = rewrite(chapter["content"], chapter["path"], repository)
            rewrite_chapters(chapter["sub_items"], repository)


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    context, book = json.load(sys.stdin)
    rewrite_chapters(book["items"], Path(context["root"]))
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
