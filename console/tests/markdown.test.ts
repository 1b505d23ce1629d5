import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";

import { anchorOf, blocks } from "../src/markdown.tsx";

const paragraph = (text: string) => ({ kind: "paragraph", text });

test("Markdown is split into blocks", () => {
  const source = "# A\n\nOne\ntwo.\n\n1. x\n   y\n2. z\n\n```sh\n# no heading\n```\n\n| a | b |\n|---|---|\n| 1 | 2 |\n";
  deepEqual(blocks(source), [
    { kind: "heading", level: 1, text: "A" },
    { kind: "paragraph", text: "One two." },
    { kind: "list", isOrdered: true, items: [[paragraph("x y")], [paragraph("z")]] },
    { kind: "code", text: "# no heading" },
    { kind: "table", rows: [["a", "b"], ["1", "2"]] },
  ]);
});

test("a step keeps its command, and the list continues after it", () => {
  const source = "1. Run:\n\n   ```sh\n   a \\\n     - b\n   ```\n\n   Wait.\n2. Stop.\n\n- Other\n";
  const first = [paragraph("Run:"), { kind: "code", text: "a \\\n  - b" }, paragraph("Wait.")];
  deepEqual(blocks(source), [
    { kind: "list", isOrdered: true, items: [first, [paragraph("Stop.")]] },
    { kind: "list", isOrdered: false, items: [[paragraph("Other")]] },
  ]);
});

test("comments are omitted, and a table's escaped pipes are shown as pipes", () => {
  deepEqual(blocks("<!-- begin -->\n| `a \\| b` |\n<!-- end -->\n"), [{ kind: "table", rows: [["`a | b`"]] }]);
});

test("an anchor omits punctuation and link targets", () => {
  equal(anchorOf("1. Save a node's `wal/` with [one-off jobs](jobs.md)"), "1-save-a-nodes-wal-with-one-off-jobs");
});
