"""Every text has a Chinese translation."""

from translations import CHINESE, PLACEHOLDER, used_texts


def test_every_text_is_translated_and_every_translation_is_used():
    used = used_texts()
    assert used
    assert used - CHINESE.keys() == set()
    assert CHINESE.keys() - used == set()


def test_translations_have_the_placeholders_of_their_texts():
    for text, translation in CHINESE.items():
        assert set(PLACEHOLDER.findall(translation)) == set(PLACEHOLDER.findall(text)), text
