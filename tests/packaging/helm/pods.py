"""Runs a pod's container as a local process. Volumes become directories, and paths into them are rewritten."""

from __future__ import annotations

import base64
import json
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.packaging.helm.charts import ROOT, Manifest, Rendered
from tests.support.nowhere import NO_IDENTITY

SNAPSHOT = "..2026_01_01"  # the kubelet's directory for one snapshot of a volume; `..data` links to it


def image_environment() -> dict[str, str]:
    """Return the variables from the image's ENV lines, except PATH and those that apply only to root."""
    text = (ROOT / "Dockerfile").read_text().replace("\\\n", " ").partition(" AS base\n")[2].partition("\nFROM ")[0]
    pairs = [pair for line in re.findall(r"^ENV (.*)$", text, re.MULTILINE) for pair in line.split()]
    return {
        name: value
        for name, _, value in (pair.partition("=") for pair in pairs)
        if name not in ("PATH", "BLEEPSTORE_RUN_AS")
    }


def image_entrypoint() -> list[str]:
    (found,) = re.findall(r"^ENTRYPOINT (.*)$", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    words: list[str] = json.loads(found)
    return words


@dataclass(frozen=True)
class Sandbox:
    """The local directories of one pod. `secrets` has the Secrets that the chart does not create: name -> key -> text.

    With `in_place`, no paths are rewritten, because the directories will be mounted at the container's own paths.
    `name` is the pod's name. `addresses` maps addresses in Kubernetes to the local ones that stand in for them.
    """

    chart: Rendered
    spec: Manifest
    place: Path
    secrets: Mapping[str, Mapping[str, str]]
    in_place: bool = False
    name: str = "pod"
    addresses: Mapping[str, str] = field(default_factory=dict)

    def fill(self) -> Sandbox:
        """Create the volumes."""
        for name, files in self._volumes():
            directory = self.place / name
            (directory / SNAPSHOT).mkdir(parents=True)
            for path, content in files.items():
                target = directory / SNAPSHOT / path
                target.parent.mkdir(parents=True, exist_ok=True)
                target.write_bytes(content)
            if files:
                (directory / "..data").symlink_to(SNAPSHOT)
                for top in {path.split("/")[0] for path in files}:
                    (directory / top).symlink_to(f"..data/{top}")
        return self

    def command(self, container: Manifest, arguments: list[str] | None = None) -> list[str]:
        """Return the command line that the container runtime would build, but with local programs."""
        words = container.get("command", image_entrypoint()) + (arguments or container.get("args", []))
        programs = {"bleepstore": [sys.executable, "-m", "bleepstore"], "python": [sys.executable]}
        programs["locust"] = [str(Path(sys.executable).parent / "locust")]
        return [*programs.get(words[0], [words[0]]), *(self.moved(container, word) for word in words[1:])]

    def environment(self, container: Manifest, image: Mapping[str, str]) -> dict[str, str]:
        given: dict[str, str] = {}
        for each in container.get("env", []):
            given[each["name"]] = self._value(each, given)
        return {name: self.moved(container, value) for name, value in {**NO_IDENTITY, **image, **given}.items()}

    def moved(self, container: Manifest, text: str) -> str:
        """Replace the container's mount paths in a string with the local directories, and likewise `addresses`."""
        for address, local in self.addresses.items():
            text = text.replace(address, local)
        mounts = self.mounts(container)
        if self.in_place or not mounts:
            return text
        pattern = "|".join(re.escape(path) for path in sorted(mounts, key=len, reverse=True))
        return re.sub(rf"(?<![\w/])({pattern})(?![\w-])", lambda match: mounts[match[1]], text)

    def mounts(self, container: Manifest) -> dict[str, str]:
        """Return the local directories, keyed by their path in the container."""
        return {each["mountPath"]: str(self.place / each["name"]) for each in container.get("volumeMounts", [])}

    def _value(self, variable: Manifest, earlier: Mapping[str, str]) -> str:
        if "value" in variable:  # Kubernetes expands $(NAME) only if NAME is defined earlier
            return re.sub(r"\$\((\w+)\)", lambda found: earlier.get(found[1], found[0]), str(variable["value"]))
        if "fieldRef" in variable["valueFrom"]:
            return {"metadata.name": self.name}[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        key = variable["valueFrom"]["secretKeyRef"]
        return self._secret(key["name"])[key["key"]].decode()

    def _volumes(self) -> Iterator[tuple[str, dict[str, bytes]]]:
        """Yield the name and files of each volume. A StatefulSet's claims are empty directories."""
        for each in self.spec["volumes"]:
            files: dict[str, bytes] = {}
            for source in [each, *each.get("projected", {}).get("sources", [])]:
                if "secret" in source:
                    secret = source["secret"]
                    name = secret.get("secretName") or secret["name"]
                    if not secret.get("optional") or name in (*self.secrets, *self.chart.names("Secret")):
                        files |= _chosen(secret, self._secret(name))
                if "configMap" in source:
                    files |= _chosen(source["configMap"], self._config_map(source["configMap"]["name"]))
            yield each["name"], files
        if self.spec is self.chart.pod:
            for claim in self.chart.workload["spec"].get("volumeClaimTemplates", []):
                yield claim["metadata"]["name"], {}

    def _secret(self, name: str) -> dict[str, bytes]:
        if name in self.secrets:
            return {key: text.encode() for key, text in self.secrets[name].items()}
        files = {key: base64.b64decode(text) for key, text in self.chart.one("Secret", name)["data"].items()}
        moving = (key for key in files if key.endswith(".bleepstore.yaml"))  # the check's copy of the configuration
        return files | {key: self.moved(self.chart.container, files[key].decode()).encode() for key in moving}

    def _config_map(self, name: str) -> dict[str, bytes]:
        """Return a ConfigMap's files, with the paths in the server's configuration rewritten like its mounts."""
        data: dict[str, str] = self.chart.one("ConfigMap", name)["data"]
        moving = {"bleepstore.yaml"}
        return {
            key: (self.moved(self.chart.container, text) if key in moving else text).encode()
            for key, text in data.items()
        }


def _chosen(source: Manifest, data: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the files that a volume projects from a Secret or ConfigMap, keyed by path."""
    items = source.get("items")
    return dict(data) if items is None else {item["path"]: data[item["key"]] for item in items}
