"""Arguments and help of the `mirror` command."""

from kvorum.cli.declarations import flag, may_have_star, optional, path, required
from kvorum.cli.parsers.common import ClientArguments, Commands

MIRROR = """\
Keep FILE equal to the keys below PREFIX, including leased ones. Its extension selects nested JSON,
YAML or an env file, unless you give a template. New content must render, match the schema and pass
the check. It then replaces FILE atomically, and the reload command runs. An outage changes nothing.

With a template, a schema or a check, the mirror refuses a write that would make its settings
invalid, and a new instance starts from the last valid ones. `kvorum mirrors` lists the instances.

Both commands run in a shell. The check must test the file "$KVORUM_FILE" within 30 s. The reload
can take 10 minutes.

examples:
  kvorum mirror shop/ settings.json --schema schema.json
  kvorum mirror shop/ shop.env --once
  kvorum mirror web/ /etc/nginx/nginx.conf --template nginx.conf.j2 \\
      --check 'nginx -t -q -c "$KVORUM_FILE"' --reload 'nginx -s reload'
"""

COMMANDS = Commands()


@COMMANDS.add("mirror", "keep a file equal to a prefix", MIRROR, ".changes.mirror:run_mirror")
class MirrorArguments(ClientArguments):
    prefix = required("PREFIX", "folder with the settings, such as shop/", type=may_have_star)
    file = required("FILE", "file to keep up to date", type=path)
    template = optional("--template FILE", "Jinja2 template, which gets `settings`", type=path)
    schema = optional("--schema FILE", "JSON Schema that the settings must match", type=path)
    check = optional("--check CMD", 'command that must succeed on "$KVORUM_FILE"')
    reload = optional("--reload CMD", "command to run after FILE has changed")
    allow_empty = flag("--allow-empty", "accept a prefix without keys")
    once = flag("--once", "update FILE and exit; in an outage, keep an earlier FILE")
