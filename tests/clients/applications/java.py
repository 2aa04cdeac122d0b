"""Compiles and runs the JUnit tests in programs/NAME, with the libraries in .tools/NAME."""

from __future__ import annotations

from tests.clients.applications.workspace import PROGRAMS, Workspace
from tests.support.components import require, require_tool

QUICK_START = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
TRUST_STORE, TRUST_STORE_PASSWORD = "trusted.p12", "public"


def prepare(work: Workspace, name: str) -> None:
    """Compile the tests into the folder `classes`, and import the server's certificate into a trust store."""
    work.environ["CLASSPATH"] = f"classes:{require_tool(name, 'libs')}/*"
    options = [f"-J{option}" for option in QUICK_START]
    work.run(require("javac"), *options, "-proc:none", "-d", "classes", *(PROGRAMS / name).glob("*.java"))
    store = ("-keystore", TRUST_STORE, "-storepass", TRUST_STORE_PASSWORD)
    work.run(require("keytool"), *options, "-importcert", "-noprompt", "-file", work.certificate, *store)


def run_tests(work: Workspace, *classes: str) -> None:
    properties = {
        "java.io.tmpdir": work.folder,
        "user.home": work.folder,
        "javax.net.ssl.trustStore": TRUST_STORE,
        "javax.net.ssl.trustStorePassword": TRUST_STORE_PASSWORD,
    }
    options = [*QUICK_START, "-Xmx1500m", *(f"-D{name}={value}" for name, value in properties.items())]
    work.run(require("java"), *options, "org.junit.runner.JUnitCore", *classes)
