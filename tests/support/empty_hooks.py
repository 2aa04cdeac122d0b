"""An extension whose hooks see every request and change nothing. The group `hooked` runs the S3 tests with it."""


def init_app(app):
    app.before_request(lambda: None)
    app.after_auth(lambda: None)
    app.after_request(lambda response: response)
    app.teardown_request(lambda _: None)
