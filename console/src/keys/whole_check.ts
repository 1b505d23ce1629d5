/** Asks applications about a whole change, because its single transactions may be invalid on their own. */

import { HttpError, json } from "../api.ts";
import { checkOptions, type CheckReport, refusalOf } from "./checks.ts";

const OPERATIONS_MAX = 50_000;
const BYTES_MAX = 8 << 20;

/** "tooLarge" changes are stored without a check. If the node cannot be asked, it checks each transaction. */
export type WholeCheck = CheckReport | "tooLarge" | "notAsked";

/** Ask about `operations`, each of which is JSON text, without writing. A refusal is returned. */
export async function checkWhole(operations: string[], signal?: AbortSignal): Promise<WholeCheck> {
  const body = `{"operations":[${operations.join()}]}`;
  if (operations.length > OPERATIONS_MAX || new Blob([body]).size > BYTES_MAX) return "tooLarge";
  try {
    return await json<CheckReport>("POST", "checks", { body, signal, ...checkOptions("wait") });
  } catch (error) {
    if (error instanceof HttpError && error.status === 413) return "tooLarge";
    if (error instanceof HttpError && [403, 404].includes(error.status)) return "notAsked";
    const refusal = refusalOf(error);
    if (!refusal) throw error;
    return refusal;
  }
}

export function isRefused(check: WholeCheck | undefined): check is CheckReport & { state: "refused" } {
  return typeof check === "object" && check.state === "refused";
}
