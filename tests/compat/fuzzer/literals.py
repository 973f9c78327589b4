"""Names, strings and times as InfluxQL writes them. Times and durations are in nanoseconds."""

import datetime
import re

SECOND = 10**9
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR

# The only keyword among the names in the dataset.
RESERVED_NAMES = {"select"}


def identifier(name):
    """The name, in quotes only if it needs them."""
    if re.fullmatch(r"[a-zA-Z_][a-zA-Z0-9_]*", name) and name not in RESERVED_NAMES:
        return name
    return double_quoted(name)


def double_quoted(text):
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def string(text):
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'").replace("\n", "\\n") + "'"


def regex(text):
    """A regular expression that matches the text literally."""
    return "/" + re.sub(r"[!-/:-@\[-^`{-~]", r"\\\g<0>", text) + "/"


def rfc3339(time):
    seconds, nanoseconds = divmod(time, SECOND)
    moment = datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc)
    fraction = f".{nanoseconds:09}".rstrip("0") if nanoseconds else ""
    return f"{moment:%Y-%m-%dT%H:%M:%S}{fraction}Z"
