"""Builds the preview of a member list: its people, and the questions about its encoding and its columns."""

from dataclasses import dataclass, field
from string import ascii_uppercase

from django.utils.text import Truncator
from django.utils.translation import gettext as _

from board_web.club.charsets import UNDECODED, Decoded
from board_web.club.staff import member_list, spreadsheets
from board_web.club.staff.lists import columns
from board_web.club.staff.lists.tables import Table

ANSWER_PREFIX = "choice-"  # Of the names of the questions' form fields.
TABLES_MAX = 20  # Later tables get no questions, so that the form stays within Django's 1,000 fields.
LABEL_MAX = 50
HEADINGS_OF_OLD_EXPORT = ["Name", "Email", "Status", "Role", "Joined"]  # Release 1.1.0 wrote no remark on unconfirmed addresses.


@dataclass
class Question:
    """A drop-down list. Its first option has no value, and leaves the matter to the detection."""

    name: str
    label: str
    options: dict[str, str]  # The labels by value.
    answer: str = ""

    def take_answer(self, answers: dict[str, str]) -> None:
        if answers.get(self.name) in self.options:
            self.answer = answers[self.name]


@dataclass
class QuestionGroup:
    title: str
    questions: list[Question]
    warning: str = ""

    @property
    def is_open(self) -> bool:
        return bool(self.warning) or any(question.answer for question in self.questions)


@dataclass
class Preview:
    groups: list[QuestionGroup] = field(default_factory=list)
    rows: list[member_list.Row] = field(default_factory=list)

    def answers(self) -> dict[str, str]:
        """Return the answers with which the rows were read."""
        return {question.name: question.answer for group in self.groups for question in group.questions if question.answer}


def build(content: bytes, file_name: str, answers: dict[str, str]) -> Preview:
    """Read a file with staff's answers so far. Raises ValidationError if it cannot be read."""
    preview = Preview()
    encoding = ""
    if guess := spreadsheets.guess_text(content):
        group = _ask_for_encoding(content, guess, answers)
        preview.groups.append(group)
        encoding = group.questions[0].answer or guess.codec
    for index, sheet in enumerate(member_list.find_tables(spreadsheets.read(content, encoding))):
        choices = {}
        for table in sheet.layout.tables:
            if table.lines and len(preview.groups) < TABLES_MAX:
                group, choice = _ask_for_columns(table, f"{index}-{table.number}", sheet.place(table.number), answers)
                preview.groups.append(group)
                choices[table.number] = choice
        preview.rows += member_list.rows_of(sheet, choices, file_name)
    return preview


def _ask_for_encoding(content: bytes, guess: Decoded, answers: dict[str, str]) -> QuestionGroup:
    """Offer each encoding with a sample, because a few names are too little text for a reliable guess."""
    options = {"": _automatic(f"{guess.sample} ({_encoding_name(guess.codec)})".strip())}
    for codec, name in spreadsheets.ENCODINGS.items():
        decoded = Decoded.of(content, codec)
        if "\0" not in decoded.text:  # Read in another encoding, UTF-16 has null characters, and the file would be refused.
            options[codec] = f"{decoded.sample} ({name})".strip()
    question = Question(f"{ANSWER_PREFIX}encoding", _("Which spelling is right?"), options)
    question.take_answer(answers)
    used = Decoded.of(content, question.answer) if question.answer else guess
    heading = _("Encoding")  # Inside an f-string, Python 3.11 would hide it from `manage.py messages`.
    group = QuestionGroup(f"{heading}: {_encoding_name(used.codec)}", [question])
    is_guessed_code_page = not question.answer and not guess.codec.startswith("utf")
    if is_guessed_code_page or UNDECODED in used.text:
        group.warning = _("This file is not in UTF-8, so names may be garbled. Check their spelling, or save it as CSV UTF-8.")
    return group


def _encoding_name(codec: str) -> str:
    return spreadsheets.ENCODINGS.get(codec, codec.upper())


def _ask_for_columns(table: Table, table_id: str, place: str, answers: dict[str, str]) -> tuple[QuestionGroup, columns.Choice]:
    """Return the questions about a table, and what staff have answered."""
    detected = columns.detect(table)
    labels = _column_labels(table)
    group = QuestionGroup(_("Columns (%(place)s)") % {"place": place}, [])

    def ask(name: str, label: str, unanswered: str) -> int | None:
        options = {"": unanswered, **labels, str(columns.NO_COLUMN): _("No such column")}
        question = Question(f"{ANSWER_PREFIX}{table_id}-{name}", label, options)
        question.take_answer(answers)
        group.questions.append(question)
        return int(question.answer) if question.answer else None

    detected_email = _("Please choose") if detected.is_email_unclear else _automatic(labels.get(str(detected.email), ""))
    detected_names = _automatic(", ".join(map(_letters, detected.names.used())))
    choice = columns.Choice(
        email=ask("email", _("The member’s own address"), detected_email),
        name=ask("name", _("Name"), detected_names),
        surname=ask("surname", _("Surname, if it has its own column"), _automatic()),
        status=ask("status", _("Membership status"), _automatic()),
    )
    chosen = choice.applied_to(detected)
    if chosen.is_email_unclear:
        group.warning = _("It is unclear which column has the members’ own addresses. Choose it, and update the preview.")
    elif chosen.names.is_guess and len(labels) > 1:
        group.warning = _("No heading such as Name was found. Check the names, or choose their column.")
    elif list(table.heading.values()) == HEADINGS_OF_OLD_EXPORT:
        group.warning = _(
            "An export of release 1.1.0 does not say which addresses were confirmed. "
            "Check each one, because its owner gets that member’s texts."
        )
    return group, choice


def _automatic(detected: str = "") -> str:
    label = _("Automatic")
    return f"{label}: {detected}" if detected else label


def _column_labels(table: Table) -> dict[str, str]:
    """Describe each filled column by its letter, its heading and its first cell."""
    first_cells: dict[int, str] = {}
    for line in reversed(table.lines):
        first_cells.update(line.cells)
    labels = {}
    for column in sorted(first_cells):
        parts = (_letters(column), table.heading.get(column), first_cells[column])
        labels[str(column)] = Truncator(" · ".join(filter(None, parts))).chars(LABEL_MAX)
    return labels


def _letters(column: int) -> str:
    """Return a column's name in a spreadsheet: A for 0, and AA for 26."""
    rounds, letter = divmod(column, len(ascii_uppercase))
    prefix = _letters(rounds - 1) if rounds else ""
    return prefix + ascii_uppercase[letter]
