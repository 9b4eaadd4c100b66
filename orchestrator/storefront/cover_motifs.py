"""The pictures on generated covers. A book's subject selects the motif, and a random generator varies it."""

import math
from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Final, NamedTuple

WIDTH: Final = 120
HEIGHT: Final = 180
# A motif fills the cover below this line. Anything that it draws above the line is painted over.
TOP: Final = 90


class Vertex(NamedTuple):
    """The end of an edge. With a `bend`, the edge is a quarter circle: 1 is clockwise, and -1 is anticlockwise."""

    x: float
    y: float
    bend: int = 0


class Shape(NamedTuple):
    """A filled outline. `ink` is an index into the cover's palette, where 0 is the background."""

    ink: int
    outline: Sequence[Vertex]


def motif(subjects: Sequence[str], dice: Random) -> list[Shape]:
    """Returns the shapes from back to front."""
    known = {subject.lower() for subject in subjects}
    draw = next((draw for draw, about in _MOTIFS.items() if known & about), None) or dice.choice(list(_MOTIFS))
    return list(draw(dice))


def box(ink: int, x: float, y: float, width: float, height: float) -> Shape:
    return Shape(ink, [Vertex(x, y), Vertex(x + width, y), Vertex(x + width, y + height), Vertex(x, y + height)])


def _disc(ink: int, x: float, y: float, radius: float) -> Shape:
    quarters = [Vertex(x, y - radius, 1), Vertex(x + radius, y, 1), Vertex(x, y + radius, 1), Vertex(x - radius, y, 1)]
    return Shape(ink, [Vertex(x - radius, y), *quarters])


def _cells(size: int) -> Iterator[tuple[int, int]]:
    return ((x, y) for y in range(TOP, HEIGHT, size) for x in range(0, WIDTH, size))


def _orbits(dice: Random) -> Iterator[Shape]:
    x, y, size = dice.randint(30, 90), dice.randint(152, 166), dice.randint(16, 22)
    radii = [size + gap for gap in (36, 24, 12)]
    for radius in radii:
        yield _disc(3, x, y, radius)
        yield _disc(0, x, y, radius - 1)
    yield _disc(1, x, y, size)
    for radius in radii:
        angle = dice.uniform(0.6, math.pi - 0.6)
        yield _disc(2, x + radius * math.cos(angle), y - radius * math.sin(angle), dice.randint(2, 4))


def _tiles(dice: Random) -> Iterator[Shape]:
    for x, y in _cells(30):
        ground, ink = dice.sample(range(4), 2)
        square = box(ground, x, y, 30, 30)
        corner = dice.randrange(4)
        centre, start, end = (square.outline[(corner + turn) % 4] for turn in (0, 1, 3))
        yield square
        yield Shape(ink, [centre, start, end._replace(bend=1)])


def _waves(dice: Random) -> Iterator[Shape]:
    length = dice.randint(20, 34)
    yield _disc(1, dice.randint(28, 92), 116, dice.randint(16, 22))
    for row, ink in enumerate((2, 3, 1, 2, 0)):
        left, y = -dice.randrange(2 * length), 124 + 12 * row
        swell = [Vertex(left + length * step, y, (-1) ** step) for step in range(1, WIDTH // length + 4)]
        yield Shape(ink, [Vertex(left, HEIGHT), Vertex(left, y), *swell, Vertex(swell[-1].x, HEIGHT)])


def _peaks(dice: Random) -> Iterator[Shape]:
    yield _disc(3, dice.randint(24, 96), 108, dice.randint(10, 15))
    for ink, base in ((1, 142), (2, 162), (0, 182)):
        left = -dice.randrange(40)
        ridge = [Vertex(left, HEIGHT), Vertex(left, base)]
        for x in range(left, WIDTH, 40):
            ridge += [
                Vertex(x + dice.randint(14, 26), base - dice.randint(20, 36)),
                Vertex(x + 40, base - dice.randrange(8)),
            ]
        yield Shape(ink, [*ridge, Vertex(ridge[-1].x, HEIGHT)])


def _rings(dice: Random) -> Iterator[Shape]:
    x, step = dice.choice((36, 60, 84)), dice.randint(9, 12)
    yield box(2, 0, TOP, WIDTH, HEIGHT - TOP)
    for ring in range(8, 1, -1):
        yield _disc(ring % 2 * 2, x, 135, step * (ring + 0.5))
    yield _disc(3, x, 135, step * 1.5)
    yield _disc(1, x, 135, step * 0.7)
    yield box(1, 0, TOP, WIDTH, 2)


def _petals(dice: Random) -> Iterator[Shape]:
    inks = dice.sample((1, 2, 3), 2)
    for x, y in _cells(30):
        start, end = (x + 30, x) if (x + y) // 30 % 2 else (x, x + 30)
        yield Shape(inks[y // 30 % 2], [Vertex(start, y), Vertex(end, y + 30, 1), Vertex(start, y, 1)])


def _arches(dice: Random) -> Iterator[Shape]:
    y = dice.randint(146, 152)
    for ring, ink in enumerate(dice.choice(((1, 0, 2, 0, 3), (2, 3, 1, 0, 3)))):
        half = 50 - 9 * ring
        vault = [Vertex(60 - half, y), Vertex(60, y - half, 1), Vertex(60 + half, y, 1)]
        yield Shape(ink, [Vertex(60 - half, HEIGHT), *vault, Vertex(60 + half, HEIGHT)])
    yield _disc(2, 60, y + dice.randint(2, 14), 6)


def _bars(dice: Random) -> Iterator[Shape]:
    for x in range(14, WIDTH - 14, 16):
        height, ink = dice.randint(14, 68), dice.randint(1, 3)
        yield box(ink, x, HEIGHT - height, 12, height)
        yield _disc(1 + ink % 3, x + 6, HEIGHT - height - 10, 6)


def _stitches(dice: Random) -> Iterator[Shape]:
    """Draws a cross-stitch pattern with left-right symmetry."""
    for left, top in _cells(10):
        if 0 < left < WIDTH / 2 and top < HEIGHT - 10 and dice.random() < 0.65:
            ink, y = 1 + (top // 30 + dice.randrange(2)) % 3, top + 5
            for x in (left + 5, WIDTH - left - 5):
                yield Shape(ink, [Vertex(x, y - 4.5), Vertex(x + 4.5, y), Vertex(x, y + 4.5), Vertex(x - 4.5, y)])


_MOTIFS: Final[dict[Callable[[Random], Iterator[Shape]], set[str]]] = {
    _stitches: {"sampler"},
    _orbits: {"science fiction", "space", "physics", "cosmology", "astronomy", "empire"},
    _tiles: {"programming", "computer science", "software engineering", "mathematics", "algorithms", "cyberpunk"},
    _waves: {"sea", "islands", "desert", "travel", "adventure", "river", "voyage"},
    _peaks: {"fantasy", "magic", "nature", "epic", "myth", "children", "fable"},
    _rings: {"dystopia", "crime", "gothic", "guilt", "mind", "psychology", "philosophy", "illness", "horror"},
    _petals: {"love", "family", "friendship", "biology", "growing up", "faith"},
    _arches: {"history", "politics", "justice", "city", "war", "society"},
    _bars: {"music", "economics", "management", "craft", "operations", "memoir", "comedy"},
}
