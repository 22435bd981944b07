"""The families of APIs by name. Each has one file here, and one recording."""

from differential.families.administration import Administration
from differential.families.classic_groups import ClassicGroups
from differential.families.consumer_groups import ConsumerGroups
from differential.families.controller import Controller
from differential.families.leaders import Leaders
from differential.families.records import Records
from differential.families.security import Security
from differential.families.share_groups import ShareGroups
from differential.families.transactions import Transactions
from differential.family import Family

FAMILIES: dict[str, type[Family]] = {
    family.__module__.rpartition(".")[2]: family
    for family in (
        Records,
        Administration,
        ClassicGroups,
        ConsumerGroups,
        ShareGroups,
        Transactions,
        Security,
        Controller,
        Leaders,
    )
}
