"""Tests `tinykraft_wire.aliases`, which keeps former import paths working, in a subprocess with a small renamed package.

The package `shop` was renamed to `store`. The table that `shop/__init__.py` installs maps former names to current ones: a module,
`module:Name`, `module:Class.attribute`, or `module:function(parameter)`.
"""

import subprocess
import sys

import pytest

FILES = {
    "store/__init__.py": "",
    "store/__main__.py": "import sys; print(__name__, sys.argv[1:])",
    "store/prices.py": "from store.orders import cart\nclass Sum: ...",
    "store/orders/__init__.py": "",
    "store/orders/bill.py": """import dataclasses
def double(price): return 2 * price
@dataclasses.dataclass(frozen=True)
class Bill:
    total: int
    @classmethod
    def of(cls, price, count): return cls(price * count)""",
    "store/orders/cart.py": "class Cart:\n    size = 0\n    def add(self): self.size += 1",
    "shop/__init__.py": """from tinykraft_wire.aliases import install
install({
    "shop.__main__": "store.__main__",
    "shop.buying": "store.orders",
    "shop.buying.basket": "store.orders.cart",
    "shop.buying.basket:Total": "store.prices:Sum",
    "store.orders.cart:Cart.put": "add",
    "store.orders.cart:Cart.count": "size",
    "store.orders.bill:double(cost)": "price",
    "store.orders.bill:Bill.of(cost)": "price",
    "store.orders.bill:Bill.of(times)": "count",
    "store.orders.bill:Bill.__init__(sum)": "total",
})""",
}


@pytest.fixture
def python(tmp_path):
    """Write FILES, and return a function that runs Python among them and returns the last line of its output."""
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def run(*arguments):
        done = subprocess.run([sys.executable, "-Werror", *arguments], cwd=tmp_path, capture_output=True, text=True, check=False)
        return (done.stdout + done.stderr).splitlines()[-1]

    return run


@pytest.mark.parametrize("before", ["", "import store.prices"])
def test_former_paths_give_the_current_objects(python, before):
    program = f"""{before}
from shop.buying import basket, bill
from shop.buying.basket import Cart, Total
import store.orders.bill, store.orders.cart, store.prices
assert (basket, bill, Total) == (store.orders.cart, store.orders.bill, store.prices.Sum)
assert basket.__spec__.name == "store.orders.cart" and "Total" in dir(basket)
cart = Cart()
cart.count = 4
cart.put()
print(cart.size, cart.count)
"""
    assert python("-c", program) == "5 5"


def test_a_former_name_can_be_set_and_patched(python):
    program = """from unittest import mock
from shop.buying import basket
from store import prices
before = prices.Sum
with mock.patch("shop.buying.basket.Total", 1):
    patched = prices.Sum
restored = prices.Sum is before
basket.Total = 2
print(patched, restored, prices.Sum)
"""
    assert python("-c", program) == "1 True 2"


def test_pytest_restores_a_former_name_that_it_has_patched(python):
    program = """from pytest import MonkeyPatch
from shop.buying import basket
from store import prices
before = prices.Sum
with MonkeyPatch.context() as monkeypatch:
    monkeypatch.setattr(basket, "Total", 1)
    patched = prices.Sum
print(patched, prices.Sum is before)
"""
    assert python("-c", program) == "1 True"


def test_a_renamed_parameter_accepts_its_former_keyword(python):
    program = """from shop.buying.bill import Bill, double
print(double(cost=1), double(price=2), double(3), Bill.of(cost=2, times=4).total, Bill(sum=10).total)
"""
    assert python("-c", program) == "2 4 6 8 10"


def test_giving_both_names_of_a_parameter_is_an_error(python):
    error = python("-c", "from shop.buying.bill import double; double(cost=1, price=2)")
    assert error.startswith("TypeError: double() got an unexpected keyword argument 'cost'")


def test_a_former_package_runs_as_a_program(python):
    assert python("-m", "shop", "up") == "__main__ ['up']"


def test_name_that_never_existed_raises_the_usual_import_error(python):
    assert python("-c", "import shop.buying.nothing") == "ModuleNotFoundError: No module named 'shop.buying.nothing'"
    assert python("-c", "from shop.buying.basket import Nothing").startswith("ImportError: cannot import name 'Nothing'")
