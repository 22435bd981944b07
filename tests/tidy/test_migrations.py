"""A column that a migration adds must accept the rows of code that does not know it.

Such code runs during a rolling upgrade, and after a learner has left a branch. Django's `default` does not help it, because only
`db_default` is stored in the table.
"""

import ast

import pytest
from board_cli.services import ROOT

# A released migration cannot be changed.
RELEASED = {"services/web/src/board_web/accounts/migrations/0006_sign_up_variable.py": ["signupmode.variable"]}


def calls(source: str, operation: str) -> list[dict[str, ast.expr]]:
    """Return the arguments of each call of a migration operation, by name."""
    parameters = {"AddField": ("model_name", "name", "field"), "CreateModel": ("name",)}[operation]
    found = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)]
    return [
        dict(zip(parameters, call.args, strict=False)) | {keyword.arg: keyword.value for keyword in call.keywords}
        for call in found
        if ast.unparse(call.func).endswith(operation)
    ]


def name_of(node: ast.expr) -> str:
    return ast.unparse(node).strip("'").lower()


def columns_without_default(source: str) -> list[str]:
    """Return the NOT NULL columns without `db_default` that a migration adds to tables that it does not create."""
    new_tables = {name_of(arguments["name"]) for arguments in calls(source, "CreateModel")}
    columns = []
    for arguments in calls(source, "AddField"):
        table, field = name_of(arguments["model_name"]), ast.unparse(arguments["field"])
        is_safe = any(word in field for word in ("null=True", "db_default=", "ManyToManyField", "GeneratedField"))
        if not is_safe and table not in new_tables:
            columns.append(f"{table}.{name_of(arguments['name'])}")
    return columns


def test_a_new_column_is_nullable_or_has_a_db_default() -> None:
    paths = [path for member in ("services", "libs") for path in ROOT.glob(f"{member}/*/src/**/migrations/*.py")]
    assert paths
    for path in paths:
        name = path.relative_to(ROOT).as_posix()
        columns = columns_without_default(path.read_text("utf-8"))
        assert columns == RELEASED.get(name, []), (
            f"{name} adds {', '.join(columns)} as NOT NULL without db_default, so code without that field cannot insert rows. "
            "Give the field db_default= or null=True, in the model and in this migration"
        )


@pytest.mark.parametrize(
    ("field", "expected"),
    [("JSONField(default=list)", ["article.tags"]), ("JSONField(db_default=[])", []), ("JSONField(null=True)", [])],
)
def test_only_a_column_that_older_code_cannot_fill_is_found(field: str, expected: list[str]) -> None:
    assert columns_without_default(f'migrations.AddField("article", name="tags", field=models.{field})') == expected
