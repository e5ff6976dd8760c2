"""The manual's page tree and search."""

import re
from urllib.parse import unquote

import pytest
from playwright.sync_api import expect

from support.broker import ROOT
from support.markdown import converted
from tab import LANGUAGES

MARKUP = '<u>(.*</u><img src="x">'
# The first page, its README, a query, a page that has it in a heading, and the name of the search field.
CASES = {
    "en": ("concepts.html", "README.md", "Delayed messages", "mqtt-features.html", "Search the manual"),
    "zh-CN": ("concepts.zh-CN.html", "README.zh-CN.md", "延迟", "mqtt-features.zh-CN.html", "搜索手册"),
}


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_reader_finds_a_page_by_the_tree_and_a_section_by_the_search(nodes, open_tab, language):
    start, readme, query, found_page, search_label = CASES[language]
    tab = open_tab(nodes[0], language, role=None)
    page, guides = tab.page, f"{tab.url}manual/docs/guide/"
    page.goto(guides + start)
    tree, field = page.locator("nav.tree"), page.get_by_role("searchbox", name=search_label)
    current, results = tree.locator("[aria-current=page]"), page.locator(".results a")

    rows = re.findall(r"<tr>\n<td>([^<]*)</td>(.*?)</tr>", converted(ROOT / readme), re.DOTALL)
    groups = [group for group, cells in rows if re.search('href="docs/(guide|reference)/', cells)]
    assert len(groups) > 5
    expect(tree.locator("summary")).to_have_text(groups)
    expect(current).to_be_visible()
    expect(current).to_have_js_property("href", guides + start)

    field.fill(query)
    section = results.and_(page.locator(f'[href^="{guides}{found_page}#"]')).first
    expect(section.locator("strong mark").first).to_have_text(re.compile(query.split()[0], re.IGNORECASE))
    assert 0 < len(section.locator("span").inner_text()) < 200
    target = section.get_attribute("href")
    section.click()
    expect(page).to_have_url(target)
    expect(page.locator(":target")).to_contain_text(query)
    expect(page.locator(":target")).to_be_in_viewport()
    assert page.locator(":target").get_attribute("id") == unquote(target.partition("#")[2])

    # The tab fails the test if this becomes an element, and a pattern made of it would be invalid.
    field.fill(MARKUP)
    expect(page.get_by_role("status")).to_contain_text(MARKUP)
    expect(results).to_have_count(0)

    # Only the text of an English page has this.
    field.fill("$stream.start-from")
    expect(results.first.locator("span mark")).to_have_text("$stream.start-from")
    field.press("ArrowDown")
    expect(results.first).to_be_focused()
    page.keyboard.press("Escape")
    expect(results.first).to_be_hidden()
    expect(field).to_be_focused()

    page.set_viewport_size({"width": 390, "height": 800})
    expect(tree).to_be_hidden()
    page.locator("button.pages").click()
    expect(current).to_be_in_viewport()
    link = f'a[href$="/{start}"]'
    for closed in tree.locator(f"details:not([open]):has({link}) summary").all():
        closed.click()
    tree.locator(link).click()
    expect(page).to_have_url(guides + start)
    expect(tree).to_be_hidden()
    field.fill(query)
    expect(results.first).to_be_in_viewport(ratio=1)
    assert page.evaluate("document.documentElement.scrollWidth") <= 390
