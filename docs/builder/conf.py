"""Sphinx's configuration."""

from docs.builder.pages import PROJECT, ROOT

project = "Bookstore"
release = PROJECT["project"]["version"]
root_doc = "README"
extensions = [
    "myst_parser",
    "sphinx.ext.autodoc",
    "sphinx_copybutton",
    "sphinxcontrib.mermaid",
    "docs.builder.source_links",
]

# These settings make a page read as it does on GitHub.
myst_heading_anchors = 6
myst_fence_as_directive = ["mermaid"]
highlight_language = "text"
smartquotes = False
# Pygments does not know every language that GitHub knows, such as csv.
suppress_warnings = ["misc.highlighting_failure"]

# The reader's browser loads Mermaid from a CDN. Everything else works offline.
mermaid_version = "11.16.0"
mermaid_height = "auto"

# A copied command has no prompt, output or comment. An interactive zsh would take a comment for arguments.
copybutton_exclude = ".gp, .go, .gp ~ .c1"

autodoc_member_order = "bysource"
maximum_signature_line_length = 80
toc_object_entries_show_parents = "hide"
# Docstrings put code between single backticks.
default_role = "code"

html_theme = "furo"
html_title = f"{project} {release}"
html_static_path = ["manual.css"]
html_css_files = ["manual.css"]
html_search_scorer = str(ROOT / "docs/builder/scorer.js")
html_copy_source = False
html_show_copyright = False
html_use_index = False
