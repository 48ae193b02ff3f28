"""Lists the tables that a Postgres sink creates, which users query and may create themselves."""
import re

from listing import Listing


def tables(sql: str) -> Listing:
    found: Listing = {}
    # Storage parameters may follow a table's definitions.
    for table, body in re.findall(r"CREATE TABLE IF NOT EXISTS \{schema\}\.(\w+) \((.*?)\n\)(?: WITH \([^)]*\))?;", re.sub(r"--.*", "", sql), re.DOTALL):
        facts = found[f"table {table}"] = []
        for definition in (" ".join(line.split()) for line in re.split(r",\s*\n", body)):
            name, rest = definition.split(maxsplit=1)
            if name.isupper():
                facts.append(f"= {definition}")
                continue
            found[f"column {table}.{name}"] = [f"= {rest}"]
            # During an upgrade, the released build inserts rows without a new column.
            if re.search("NOT NULL|PRIMARY KEY", rest) and "DEFAULT" not in rest:
                facts.append(f"- required column {name}")
    return found
