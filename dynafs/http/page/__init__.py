"""The console: a page in the browser, made of static modules that use the public HTTP API alone.

Problem: people look at files and clusters with a browser, and must not install or build anything for it.

Rule: every node serves the console at `/`. Plain ES modules, CSS and SVG lie in `static/`; nothing comes from other
hosts, nothing runs that is not a file of this package (Content-Security-Policy). Assets have an address with the digest
of all of them and are cached for ever; the page itself is always asked for again.

Alternatives: a framework with a bundler needs a build step and a second package manager for some 3,000 lines; a
separate console server is one more thing to run and to keep up to date.

Tested in a real browser against real nodes (tests/http/page).
"""

from dynafs.http.page.assets import Assets, Page

__all__ = ["Assets", "Page"]
