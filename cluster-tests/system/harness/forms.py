"""A client of the pages for administrators that is no browser, and so sends any header."""

import contextlib
import http.client
import re
import ssl
import urllib.parse

from harness.host import PATIENCE

PORT = 7443


class Forms:
    def __init__(self, host: str) -> None:
        self.host, self.cookie, self.token, self.text = host, "", "", ""
        self.tls = ssl.create_default_context()
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE

    def send(self, path: str, fields: dict[str, str] | None = None, origin: str | None = None) -> int:
        """Posts the fields, or else gets the page. Returns the status, and keeps the page in `text`."""
        headers = {"Cookie": self.cookie, "Origin": f"https://{self.host}:{PORT}" if origin is None else origin}
        body = None if fields is None else urllib.parse.urlencode({"token": self.token, **fields})
        with contextlib.closing(http.client.HTTPSConnection(self.host, PORT, timeout=PATIENCE, context=self.tls)) as web:
            web.request("POST" if body else "GET", path, body, {name: value for name, value in headers.items() if value})
            answer = web.getresponse()
            self.text, self.cookie = answer.read().decode(), answer.getheader("Set-Cookie", self.cookie).partition(";")[0]
        self.token = [*re.findall(r'name="token" value="(\w+)"', self.text), self.token][0]
        return answer.status

    def is_logged_on(self) -> bool:
        return self.send("/groups") == 200

    def log_on(self, user: str = "alice", password: str = "secret") -> bool:
        return self.send("/logon", {"user": user, "password": password}) == 303 and self.is_logged_on()
