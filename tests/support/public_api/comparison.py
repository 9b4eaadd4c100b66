"""Finds what a program that was written against released modules can no longer do. griffe makes the comparison."""

import importlib
import inspect
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import griffe

Modules = dict[str, griffe.Module]

# A caller still works if a constant or a default has another value.
_HARMLESS = (griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE, griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT)


class _Idioms(griffe.Extension):
    """Teaches griffe what it cannot see in the source."""

    def on_instance(self, *, obj: griffe.Object, **_: Any) -> None:
        # No other module uses these.
        if obj.name == "__post_init__" or (obj.is_attribute and str(obj.value).startswith(("get_logger(", "TypeVar("))):
            obj.public = False

    def on_class_members(self, *, cls: griffe.Class, **_: Any) -> None:
        # The constructor of these classes follows from their fields, as that of a dataclass does.
        # A base in another module may not be loaded yet, so the subclass of a struct is known by its options.
        bases = {getattr(base, "canonical_path", "") for base in cls.bases}
        if bases & {"msgspec.Struct", "typing.NamedTuple"} or cls.keywords.keys() & {"frozen", "kw_only", "tag"}:
            options = [griffe.ExprKeyword(name, value) for name, value in cls.keywords.items()]
            call = griffe.ExprCall(griffe.ExprName("dataclasses.dataclass"), options)
            cls.decorators.append(griffe.Decorator(call, lineno=None, endlineno=None))
        for name, member in cls.members.items():
            # Python itself passes the arguments of methods such as __exit__, so their names do not matter.
            if member.is_function and member.is_special and name not in ("__init__", "__call__"):
                member.parameters = griffe.Parameters()
            # `old_name = method` gives a method a second name.
            if member.is_attribute and (method := cls.members.get(str(member.value))) and method.is_function:
                cls.members[name] = method


def load(root: Path, packages: Iterable[str]) -> Modules:
    """Parses the packages in `root` without importing them, and returns all their modules by path."""
    loader = griffe.GriffeLoader(search_paths=[root], extensions=griffe.load_extensions(_Idioms()), store_source=False)
    pending = [loader.load(package, try_relative_path=False) for package in packages if (root / package).is_dir()]
    modules = {}
    while pending:
        module = pending.pop()
        modules[module.path] = module
        pending += [member for member in module.members.values() if not member.is_alias and member.is_module]
    return modules


def exists(entry: str, current: Modules) -> bool:
    """`entry` is a module, "module:Name" or "module:Class.member"."""
    module, _, name = entry.partition(":")
    found = current.get(module)
    for part in name.split(".") if name else ():
        found = None if found is None else found.members.get(part)
    return found is not None


def keep_only(parent: griffe.Object, names: list[str]) -> None:
    """Makes every member private, except the named ones. A name is "Name" or "Class.member"."""
    for name, member in parent.members.items():
        if name not in names:
            if inner := [each.partition(".")[2] for each in names if each.startswith(f"{name}.")]:
                keep_only(member, inner)
            else:
                member.public = False


class PublicFunctions:
    """The current functions and methods that a release has made public. Arguments that they gain are public, too."""

    def __init__(self) -> None:
        # The key is the path that the function had in that release.
        self._current: dict[str, griffe.Function] = {}

    def add(self, released: griffe.Object, offered: griffe.Object) -> None:
        offered_members = offered.all_members
        for name, old in released.members.items():
            new = offered_members.get(name)
            if new is None or old.is_alias or not old.is_public:
                continue
            if new.inherited:
                new = new.final_target
            if old.is_function and new.is_function:
                self._current[old.path] = new
            elif old.is_class and new.is_class:
                self.add(old, new)

    def breaks(self, later_release: Modules) -> Iterator[str]:
        """Compares each function with its signature in a later release."""
        by_path = {}
        by_name = defaultdict(list)
        for module in later_release.values():
            for function in _functions_in(module):
                by_path[function.path] = function
                by_name[_qualified_name(function)].append(function)
        released = griffe.Module("released")
        offered = griffe.Module("offered")
        for first_path, new in self._current.items():
            old = by_path.get(new.path) or by_path.get(first_path)
            namesakes = by_name[_qualified_name(new)]
            if old is None and len(namesakes) == 1:
                # The function has moved both before and after that release.
                old = namesakes[0]
            if old is not None:
                released.members[first_path] = old
                offered.members[first_path] = new
        return _differences(released, offered)


def _functions_in(parent: griffe.Object) -> Iterator[griffe.Function]:
    for member in parent.members.values():
        if isinstance(member, griffe.Function):
            yield member
        elif isinstance(member, griffe.Class):
            yield from _functions_in(member)


def _qualified_name(function: griffe.Function) -> str:
    return function.path.removeprefix(f"{function.module.path}.")


def breaks(released: griffe.Module, current: Modules, functions: PublicFunctions) -> Iterator[str]:
    """Describes each break in one module, without its submodules. Adds its public functions to `functions`."""
    try:
        offered = _offered(released, current)
    except ImportError as error:
        yield f"{released.path}: Module cannot be imported ({error})"
        return
    functions.add(released, offered)
    yield from _differences(released, offered)


def _differences(released: griffe.Module, offered: griffe.Module) -> Iterator[str]:
    for breakage in griffe.find_breaking_changes(released, offered):
        if breakage.kind not in _HARMLESS:
            values = (breakage.old_value, breakage.new_value)
            argument = next((f"({value.name})" for value in values if isinstance(value, griffe.Parameter)), "")
            yield f"{breakage.obj.path}{argument}: {breakage.kind.value}"


def _offered(released: griffe.Module, current: Modules) -> griffe.Module:
    """Returns a module with the current definitions of the released module's names."""
    offered = griffe.Module(released.name)
    defined = current[released.path].members if released.path in current else {}
    for name, old in released.members.items():
        if not old.is_public or (not old.is_alias and old.is_module):
            old.public = False
        elif (new := defined.get(name)) is not None and not (old.is_alias or new.is_alias) and new.kind is old.kind:
            offered.members[name] = new
        # The name has moved or is gone. Only an import shows what the aliases in utils/moved give to a program.
        elif hasattr(module := importlib.import_module(released.path), name):
            new = _definition(getattr(module, name), current)
            if new is None or old.is_alias or old.is_attribute:
                old.public = False  # It exists, and there is no signature to compare.
            else:
                offered.members[name] = new
    return offered


def _definition(value: Any, current: Modules) -> griffe.Object | None:
    """Returns the source's definition of a module-level class or function."""
    value = inspect.unwrap(value)
    if (inspect.isclass(value) or inspect.isfunction(value)) and value.__module__ in current:
        return current[value.__module__].members.get(value.__qualname__)
    return None
