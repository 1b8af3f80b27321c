"""A sample of the damage matrix, which MS_SEED chooses. `make faults` runs the whole matrix."""
import random
import unittest

import damage
import damage_matrix

CASES_PER_SCENARIO = 12


class Sample(unittest.TestCase):
    def test_sample(self):
        """Building a scenario takes longer than a case, so the sample uses only one of each layout."""
        rng, cells, sample = random.Random(damage_matrix.SEED), list(damage.cells()), []
        for layout in ("single", "three", "holder"):
            scenario = rng.choice(sorted({each for each in map(damage_matrix.layout_of, cells) if each[2] == layout}))
            for holds_data, count in ((True, CASES_PER_SCENARIO * 2 // 3), (False, CASES_PER_SCENARIO // 3)):
                sample += rng.sample([cell for cell in cells if damage_matrix.layout_of(cell) == scenario
                                      and bool(cell.kind.holds) == holds_data], count)
        self.assertEqual(damage_matrix.run(sample), [])
