// A web server whose settings change without a restart. It knows nothing of kvorum:
// `kvorum mirror` keeps the file valid, and replaces it atomically.
import { readFileSync, watch } from "node:fs";
import { createServer } from "node:http";
import { basename, dirname } from "node:path";

const { SETTINGS_FILE: file = "settings.json", PORT: port = "8000" } = process.env;
const read = () => JSON.parse(readFileSync(file, "utf8"));

// Watch the directory, because a watch of the file would end with its first replacement.
// Start before the first read, so that no change is missed.
watch(dirname(file), (_event, name) => {
  if (name !== basename(file)) return;
  try {
    settings = read();
  } catch (error) {
    console.error(`keeping the previous settings: ${error.message}`);
  }
}).unref();
let settings = read();

const server = createServer((_request, response) => {
  if (settings.open) response.end(`${settings.greeting}\n`);
  else response.writeHead(503).end("Closed\n");
}).listen(Number(port));

process.on("SIGTERM", () => server.close());
