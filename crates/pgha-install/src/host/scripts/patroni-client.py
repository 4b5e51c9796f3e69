# Precedes source-patroni.py and control-patroni.py. Patroni's own code merges files and environment, and applies the credentials.
import json
import os
import sys


def read(process, name):
    with open(f"{process}/{name}", errors="surrogateescape") as file:
        return file.read().rstrip("\0").split("\0")


def connect(process, path):
    """Returns the configuration of the Patroni in /proc/PID, and a function that sends requests to it."""
    os.environ.update(entry.split("=", 1) for entry in read(process, "environ") if "=" in entry)
    sys.path[:] = filter(None, os.environ.get("PYTHONPATH", "").split(":") + sys.path)
    os.chdir(f"{process}/cwd")
    try:
        from patroni.config import Config
        from patroni.request import PatroniRequest

        config = Config(path, validator=None)
    except Exception as error:
        # The message of a YAML error can quote a password.
        sys.exit(f"cannot read Patroni's configuration {path}: {type(error).__name__}")

    def request(method, route, body=None):
        rest = config["restapi"]
        url = f"{'https' if rest.get('certfile') else 'http'}://{rest.get('connect_address') or rest['listen']}{route}"
        try:
            response = PatroniRequest(config).request(method, url, body, timeout=10, retries=False)
        except Exception as error:
            raise OSError(f"{method} {url}: {error}")
        problem = f"Patroni answers {method} {url} with status {response.status}"
        if response.status in (401, 403):
            sys.exit(f"{problem}: `patronictl -c {path}` must be able to change the cluster from this host")
        if response.status >= 300:
            raise OSError(problem)
        return None if method == "POST" else json.loads(response.data)

    return config, request
