"""A bucket whose trash is on, on a running server."""

from tests.api.admin.callers import done, new_name
from tests.api.history.scene import JobsOf, Scene


class TrashScene(Scene):
    def __init__(self, server, s3=None, **options):
        self.server, self.s3, self.bucket = server, s3 or server.client(), new_name()
        self.arn, self.trash = f"arn:aws:s3:::{self.bucket}", f"{self.bucket}--trash"
        self.s3.create_bucket(Bucket=self.bucket, **options)
        done(self.ask("PUT", "", keep="7d"))

    def ask(self, method, path, by=None, **fields):
        return (by or self.root).admin(method, f"buckets/{self.bucket}/trash{path}", fields or None)

    def entries(self, by=None):
        return done(self.ask("GET", "/entries", by)).json["entries"]

    def lose(self, *keys, body=b"lost", **options):
        for key in keys:
            self.put(key, body, **options)
            self.s3.delete_object(Bucket=self.bucket, Key=key)

    def restore(self, by=None, **fields):
        job = self.attempt(by, **fields)
        assert job["state"] == "done", job
        return job

    def attempt(self, by=None, **fields):
        """Return the ended job, or only an `error` if it is refused at once."""
        answer = self.ask("POST", "/restore", by, **fields)
        assert answer.status < 500, answer.body
        if answer.status == 202:
            return JobsOf(by or self.root).wait(answer.json)
        return {"state": "refused", "error": answer.json["message"]}
