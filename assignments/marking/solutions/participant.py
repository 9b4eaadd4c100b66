"""A solution of assignments/participant.py."""


class Participant:
    def __init__(self, disk, resource):
        self.disk = disk
        self.resource = resource
        self.disk.setdefault("attempt", (0, 0))
        self.disk.setdefault("phase", "aborted")

    def prepare(self, attempt):
        if attempt > self.disk["attempt"] and self.disk["phase"] != "committed":
            self.resource.release()
            self.disk.update(attempt=attempt, phase="prepared" if self.resource.hold() else "aborted")
        return attempt == self.disk["attempt"] and self.disk["phase"] != "aborted"

    def commit(self, attempt):
        if self.disk["phase"] == "prepared":
            self.resource.commit()
            self.disk["phase"] = "committed"

    def abort(self, attempt):
        if attempt >= self.disk["attempt"] and self.disk["phase"] != "committed":
            self.resource.release()
            self.disk.update(attempt=attempt, phase="aborted")
