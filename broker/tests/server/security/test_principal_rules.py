"""Unit tests of `ssl.principal.mapping.rules`, which map the subject of a certificate to a user name.

A rule is `RULE:pattern/replacement/` with an optional L or U for lower or upper case, or `DEFAULT` for the whole subject.
Patterns and replacements have Java's syntax, as in Kafka.
"""

import pytest
from tinykraft.config import ConfigError
from tinykraft.server.security.principal_rules import PrincipalRules

SUBJECT = "CN=Alice,OU=shop/web,O=Example"


@pytest.mark.parametrize(
    ("rules", "name"),
    [
        ("", SUBJECT),
        ("DEFAULT,RULE:.*/never/", SUBJECT),
        ("RULE:^CN=(.*?),.*$/$1/", "Alice"),
        ("RULE:^CN=(.*?),OU=bank.*$/$1/U , RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L,\n DEFAULT", "alice@shop/web"),
        (r"RULE:^CN=(\w{1,9}),OU=shop\/web,.*/web\/$1/U,", "WEB/ALICE"),
        ("RULE:CN=(?<user>[^,]+)(?<=e),.*/${user}/", "Alice"),
        (r"RULE:CN=([^,]+)(x)?,.*/$10$2$3\$1/", "Alice0$3$1"),  # $10 is group 1 and a 0; there is no group 3
        ("RULE:CN=([^,]+)/$1/", None),  # matches only a part of the subject
    ],
)
def test_the_first_rule_that_matches_the_whole_subject_applies(rules: str, name: str | None) -> None:
    assert PrincipalRules(rules).name_of(SUBJECT) == name


@pytest.mark.parametrize(
    "rules", ["default", "DEFAULT,RULE:a/b", "RULE:a/b/X", "RULE:(/b/", r"RULE:\p{L}/b/", "RULE:[a-z&&[^b]]/b/", "RULE:a/${b}/"]
)
def test_invalid_rule_raises_config_error(rules: str) -> None:
    with pytest.raises(ConfigError, match=r"^ssl\.principal\.mapping\.rules "):
        PrincipalRules(rules)
