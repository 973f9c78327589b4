"""Requests to one server over a connection that is kept."""

import http.client
import urllib.parse

from .responses import Response

TIMEOUT_S = 60
BATCH_LINES = 500


class ServerError(Exception):
    """A server does not respond, or refuses what a case depends on. No comparison is possible then."""


class Server:
    def __init__(self, url):
        self.url = url
        self.connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=TIMEOUT_S)

    def query(self, statement, database, epoch=""):
        parameters = {"q": statement, "db": database} | ({"epoch": epoch} if epoch else {})
        return self._post("/query", parameters, b"")

    def execute(self, statement):
        """Runs a statement that must succeed."""
        response = self.query(statement, "")
        if response.error:
            raise ServerError(f"{self.url}: {statement}: {response.error}")

    def write(self, database, lines):
        for start in range(0, len(lines), BATCH_LINES):
            response = self._post("/write", {"db": database}, "\n".join(lines[start : start + BATCH_LINES]).encode())
            if response.status != http.HTTPStatus.NO_CONTENT:
                raise ServerError(f"{self.url}: write to {database}: {response.status} {response.text[:300]}")

    def _post(self, path, parameters, body):
        try:
            self.connection.request("POST", f"{path}?{urllib.parse.urlencode(parameters)}", body)
            response = self.connection.getresponse()
            return Response(response.status, response.read().decode(errors="replace").strip())
        except (OSError, http.client.HTTPException) as error:
            raise ServerError(f"{self.url} does not respond to {path} {parameters}: {error!r}") from error
