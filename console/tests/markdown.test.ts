import { deepEqual } from "node:assert/strict";
import { test } from "node:test";

import { blocks } from "../src/markdown.tsx";

test("Markdown is split into blocks", () => {
  const source = "# A\n\nOne\ntwo.\n\n1. x\n   y\n2. z\n\n```sh\n# no heading\n```\n\n| a | b |\n|---|---|\n| 1 | 2 |\n";
  deepEqual(blocks(source), [
    { kind: "heading", level: 1, text: "A" },
    { kind: "paragraph", text: "One two." },
    { kind: "list", isOrdered: true, items: ["x y", "z"] },
    { kind: "code", text: "# no heading" },
    { kind: "table", rows: [["a", "b"], ["1", "2"]] },
  ]);
});
