"""What the comparisons of all APIs share."""

import shutil


def some(rng, chance, **choices):
    """Gives each field, with this chance, one of its values."""
    return {name: rng.choice(values) for name, values in choices.items() if rng.random() < chance}


def weighted(rng, **weights):
    return rng.choices(list(weights), list(weights.values()))[0]


class Labels(dict):
    """Numbers the values that a server chooses, such as ids, in the order in which they appear."""

    def __missing__(self, value):
        self[value] = len(self)
        return self[value]


class CopiedBackups:
    """Backups as copies of the directory of a stopped server. It needs `directory`, `shut_down` and `start_up`."""

    def back_up(self):
        self.copy(self.directory, self.directory.with_name("backup"))

    def restore(self):
        self.copy(self.directory.with_name("backup"), self.directory)

    def copy(self, source, target):
        if source.exists():
            self.shut_down()
            shutil.rmtree(target, ignore_errors=True)
            shutil.copytree(source, target)
            self.start_up()
