// test_generated_clients.py appends a call of `typed` for each request and response, and lets the compiler check them.
import type { operations } from "./board";

// Whether T, or anything inside it, is `unknown`, `any`, or an object without named fields. For a union it is true or false for
// each member, so the result includes `true` if any member is untyped.
type HasUntyped<T> = unknown extends T
  ? true
  : T extends (infer Item)[]
    ? HasUntyped<Item>
    : T extends object
      ? string extends keyof T
        ? true
        : { [Key in keyof T]-?: HasUntyped<T[Key]> }[keyof T]
      : false;

declare function typed<T>(isTyped: [T] extends [undefined] ? false : true extends HasUntyped<T> ? false : true): void;

// @ts-expect-error The check looks into lists and optional fields.
typed<{ items: { text?: unknown }[] }>(true);
// @ts-expect-error This is what the generator writes for an object without properties.
typed<{ data: Record<string, never> | null }>(true);
// @ts-expect-error This is what it writes for a response without content.
typed<undefined>(true);
