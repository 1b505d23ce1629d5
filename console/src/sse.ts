/** An incremental parser for server-sent events. */

export interface Message {
  event: string;
  id: string;
  data: string;
}

/**
 * Return a function that consumes chunks of the stream. A heartbeat comment yields a message with
 * only an id.
 */
export function messages(onMessage: (message: Message) => void): (chunk: string) => void {
  let rest = "";
  return (chunk) => {
    const parts = (rest + chunk).split("\n\n");
    rest = parts.pop()!;
    for (const part of parts) {
      const message: Message = { event: "", id: "", data: "" };
      for (const line of part.split("\n")) {
        const colon = line.indexOf(": ");
        const name = line.slice(0, colon);
        if (name === "event" || name === "id" || name === "data") message[name] = line.slice(colon + 2);
      }
      onMessage(message);
    }
  };
}
