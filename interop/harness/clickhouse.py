"""Runs queries in ClickHouse's own engine, which keeps its state in a ZooKeeper server.

The engine is a library, and may end the whole process. So this module runs itself as a program, with the server's
port, a folder, and the queries as arguments. The program prints the results as JSON.
"""

import json
import subprocess
import sys
from pathlib import Path

SETTINGS = """<clickhouse>
  <zookeeper><node><host>127.0.0.1</host><port>{port}</port></node></zookeeper>
  <keeper_map_path_prefix>/keeper_map</keeper_map_path_prefix>
  <allow_experimental_transactions>1</allow_experimental_transactions>
  <logger><level>debug</level><console>0</console><log>{log}</log></logger>
</clickhouse>
"""


class ClickHouse:
    """An engine with a folder of its own."""

    def __init__(self, port: int, folder: Path):
        self.port = port
        self.folder = folder
        folder.mkdir()

    def run(self, *queries: str) -> list[str]:
        """Runs the queries one after the other. Returns the result of each as text with tabs, or its error."""
        command = [sys.executable, "-m", __name__, str(self.port), str(self.folder), *queries]
        done = subprocess.run(command, capture_output=True, check=False, text=True, timeout=100)
        results = [line for line in done.stdout.splitlines() if line.startswith('["')]
        assert results, f"ClickHouse ended with {done.returncode}: {done.stderr[-2000:]}"
        return [str(result) for result in json.loads(results[-1])]

    def features(self) -> set[str]:
        """The features that it has found at the server."""
        lines = (self.folder / "clickhouse.log").read_text(errors="replace").splitlines()
        flags = [line.split("feature flag ")[1].split(": ") for line in lines if "feature flag " in line]
        return {name for name, state in flags if state == "enabled"}


def main(port: str, folder: str, *queries: str) -> None:
    from chdb.session import Session

    settings = Path(folder) / "config.xml"
    settings.write_text(SETTINGS.format(port=port, log=Path(folder) / "clickhouse.log"))
    session = Session(f"{folder}/data?config-file={settings}")
    results = []
    for query in queries:
        try:
            results.append(str(session.query(query, "TSV")))
        except RuntimeError as error:
            results.append(f"error: {error}")
    print(json.dumps(results), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
