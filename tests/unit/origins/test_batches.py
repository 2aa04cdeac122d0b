from bleepstore.origins.sources.directory import batches
from bleepstore.runtime import Ticket


def test_changes_share_a_sync_after_all_of_them_and_each_gets_its_failure():
    events = []

    def sync(folder):
        events.append(f"sync {folder}")
        if folder == "bad":
            raise OSError("lost")

    def change(name, folder):
        events.append(name)
        yield batches.Sync(folder, lambda: sync(folder))
        return name

    tickets = [Ticket(change(*each), 0) for each in (("a", "good"), ("b", "bad"), ("c", "good"), ("d", "bad"))]
    batches._perform(tickets)
    assert events == ["a", "b", "c", "d", "sync good", "sync bad"]
    assert [each.result or str(each.error) for each in tickets] == ["a", "lost", "c", "lost"]
