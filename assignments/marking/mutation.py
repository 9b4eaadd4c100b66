"""Derives mutants from a model answer mechanically: each has one changed operator, constant, name or statement."""

import ast
import copy
from collections.abc import Iterator
from typing import Any

_COMPARISONS = (ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.Eq, ast.NotEq)
_OPPOSITES = {ast.In: ast.NotIn, ast.And: ast.Or, ast.Or: ast.And, ast.Add: ast.Sub, ast.Sub: ast.Add}
_OPPOSITE_NAMES = {"max": "min", "any": "all"}


def mutants_of(source: str) -> dict[str, str]:
    """Maps a description of each change to the changed source."""
    tree = ast.parse(source)
    mutants: dict[str, str] = {}
    for function in (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)):
        for node in ast.walk(function):
            for replacement in _replacements(node, function):
                assert isinstance(node, ast.expr | ast.stmt)
                # A prepared memo makes deepcopy put the replacement where the node was.
                mutant = ast.unparse(copy.deepcopy(tree, {id(node): replacement}))
                old, new = (ast.unparse(each).splitlines()[0] for each in (node, replacement))
                mutants.setdefault(mutant, f"{node.lineno}:{node.col_offset} {old} -> {new}")
    mutants.pop(ast.unparse(tree), None)
    return {description: mutant for mutant, description in mutants.items()}


def _replacements(node: ast.AST, function: ast.FunctionDef) -> Iterator[ast.AST]:
    match node:
        case ast.Compare(ops=[operator]):
            kinds = _COMPARISONS if isinstance(operator, _COMPARISONS) else [_OPPOSITES[type(operator)]]
            yield from (_with(node, ops=[kind()]) for kind in kinds)
            yield from map(ast.Constant, (True, False))
        case ast.BoolOp(operator, operands):
            yield from (_with(node, op=_OPPOSITES[type(operator)]()), *operands)
        case ast.BinOp(left, operator, right):
            yield from (left, right, _with(node, left=right, right=left))
            if type(operator) in _OPPOSITES:
                yield _with(node, op=_OPPOSITES[type(operator)]())
        case ast.IfExp(_, body, orelse):
            yield from (body, orelse, _with(node, body=orelse, orelse=body))
        case ast.Tuple(items):
            yield _with(node, elts=items[::-1])
            yield from (_with(node, elts=[item]) for item in items)
        case ast.Call(keywords=[_, *_] as keywords):
            yield from (_with(node, keywords=[it for it in keywords if it is not gone]) for gone in keywords)
        case ast.If():
            yield from (_with(node, test=ast.Constant(value)) for value in (True, False))
        case ast.Expr() | ast.Assign() | ast.Return():
            yield ast.Pass()
        case ast.Constant(value):
            yield from _other_constants(value, function)
        case ast.Name(name, ast.Load()):
            yield from map(ast.Name, _other_names(name, function))


def _other_constants(value: object, function: ast.FunctionDef) -> list[ast.Constant]:
    if isinstance(value, bool):
        return [ast.Constant(not value)]
    if isinstance(value, int):
        return [ast.Constant(value - 1), ast.Constant(value + 1)]
    constants = [node.value for node in ast.walk(function) if isinstance(node, ast.Constant)]
    return [ast.Constant(each) for each in constants if type(each) is type(value)]


def _other_names(name: str, function: ast.FunctionDef) -> list[str]:
    assigned = [it.id for it in ast.walk(function) if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)]
    variables = [*(argument.arg for argument in function.args.args if argument.arg != "self"), *assigned]
    return variables if name in variables else [_OPPOSITE_NAMES.get(name, name)]


def _with(node: ast.AST, **fields: Any) -> ast.AST:
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed
