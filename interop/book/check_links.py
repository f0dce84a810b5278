"""Usage: check_links.py SITE. Lists the local links and anchors of a built site that lead nowhere, and exits with 1 if there are any."""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and links of one HTML file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src") and tag != "base":
                self.links.add(value)


def is_broken(link: str, source: Path, site: Path, pages: dict[Path, Page]) -> bool:
    url = urlsplit(link)
    if url.scheme or url.netloc:
        return False
    target = (source.parent / unquote(url.path)).resolve() if url.path else source
    if not target.is_relative_to(site) or not target.is_file():
        return True
    return bool(url.fragment) and target in pages and unquote(url.fragment) not in pages[target].anchors


def main() -> None:
    site = Path(sys.argv[1]).resolve()
    pages = {path: Page(path) for path in sorted(site.rglob("*.html"))}
    if not pages:
        sys.exit(f"{site} has no pages")
    broken = [
        f"{path.relative_to(site)}: broken link to {link}"
        for path, page in pages.items()
        for link in sorted(page.links)
        if is_broken(link, path, site, pages)
    ]
    if broken:
        sys.exit("\n".join(broken))


if __name__ == "__main__":
    main()
