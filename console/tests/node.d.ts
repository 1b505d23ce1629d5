/** The Node.js types that the tests use, declared here to avoid a dependency. */

declare module "node:test" {
  export function test(name: string, body: () => void | Promise<void>): void;
}

declare module "node:assert/strict" {
  export function equal(actual: unknown, expected: unknown, message?: string): void;
  export function throws(run: () => unknown, message: RegExp): void;
  export function deepEqual(actual: unknown, expected: unknown, message?: string): void;
  export function ok(value: unknown, message?: string): void;
}

declare const process: { env: Record<string, string | undefined> };
