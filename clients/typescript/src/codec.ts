// The JSON form of messages. JSON.stringify drops or changes values of a wrong type without a word. So a request is
// checked here, or a slip would encrypt the wrong data, or bind it to the wrong context.

import { QuorateError } from "./error.js";
import { type Field, MESSAGES } from "./gateway.js";

export type Fields = Record<string, unknown>;

/** Checks a message, and returns a copy for JSON.stringify. Errors name the field, and never its value. */
export function encode(type: string, message: unknown, path = "request"): Fields {
  const fields = MESSAGES[type] ?? {};
  const given = expectFields(message, Object.keys(fields), path);
  const encoded: Fields = {};
  for (const [name, field] of Object.entries(fields)) {
    const value = given[name];
    if (value !== undefined || field.isRequired) encoded[name] = encodeField(field, value, `${path}.${name}`);
  }
  return encoded;
}

/** Refuses other fields than the known ones. A context under a wrong name, or among options, would bind nothing. */
export function expectFields(value: unknown, known: readonly string[], path: string): Fields {
  expect(isRecord(value), path, "a plain object");
  for (const name in value) {
    expect(known.includes(name), path, `free of unknown fields, but has ${JSON.stringify(name)}`);
  }
  return value;
}

function encodeField(field: Field, value: unknown, path: string): unknown {
  if (!field.isList) return encodeValue(field.type, value, path);
  expect(Array.isArray(value), path, "an array");
  // Unlike `map`, this visits the holes of a sparse array.
  return Array.from(value, (item, at) => encodeValue(field.type, item, `${path}[${at}]`));
}

function encodeValue(type: string, value: unknown, path: string): unknown {
  switch (type) {
    case "bytes":
      expect(isBytes(value), path, "a Uint8Array");
      return toBase64(value);
    case "uint32":
      expect(typeof value === "number" && value === value >>> 0, path, "an integer from 0 to 4294967295");
      return value;
    case "map":
      return encodeMap(value, path);
    case "string":
    case "boolean":
      expect(typeof value === type, path, `a ${type}`);
      return value;
    default:
      return encode(type, value, path);
  }
}

function encodeMap(map: unknown, path: string): Fields {
  expect(isRecord(map), path, "a plain object");
  const copy = { ...map };
  const isWhole = Object.keys(copy).length === Reflect.ownKeys(map).length && inheritsNothing(map);
  expect(isWhole, path, "a plain object, without inherited, symbolic or non-enumerable properties");
  expect(Object.values(copy).every(isString), path, "an object whose values are strings");
  return copy;
}

/** Returns whether an object's prototypes add nothing that could be meant as a pair, such as a class's getter. */
function inheritsNothing(value: object): boolean {
  const parent: object | null = Object.getPrototypeOf(value);
  if (parent === null) return true;
  const isBuiltIn = (name: string | symbol) =>
    Object.hasOwn(Object.prototype, name) && !Object.prototype.propertyIsEnumerable.call(parent, name);
  return Reflect.ownKeys(parent).every(isBuiltIn) && inheritsNothing(parent);
}

/** Returns a response with its bytes decoded. Fields of a later gateway are left out. */
export function decode(type: string, message: unknown): Fields {
  if (!isRecord(message)) throw malformed();
  const decoded: Fields = {};
  for (const [name, field] of Object.entries(MESSAGES[type] ?? {})) {
    const value = message[name];
    if (field.isList) {
      if (!Array.isArray(value)) throw malformed();
      decoded[name] = value.map((item) => decodeValue(field.type, item));
    } else if (field.isRequired || (value !== null && value !== undefined)) {
      decoded[name] = decodeValue(field.type, value);
    }
  }
  return decoded;
}

function decodeValue(type: string, value: unknown): unknown {
  if (Object.hasOwn(MESSAGES, type)) return decode(type, value);
  if (type === "bytes" && isString(value)) return fromBase64(value);
  if (type === "map" ? isRecord(value) : typeof value === (type === "uint32" ? "number" : type)) return value;
  throw malformed();
}

/** Returns the JSON object in a text. The parser's error is dropped, because it quotes the text. */
export function parseObject(text: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

export function malformed(): QuorateError {
  return new QuorateError("incompatible", "the answer is not one of Quorate's api gateway");
}

export function expect(holds: boolean, path: string, rule: string): asserts holds {
  if (!holds) throw new QuorateError("invalid_input", `${path} must be ${rule}`);
}

// `instanceof` would refuse the values of another realm, such as Node's own buffers under Jest.
export function isBytes(value: unknown): value is Uint8Array {
  return Object.prototype.toString.call(value) === "[object Uint8Array]";
}

function isRecord(value: unknown): value is Fields {
  return Object.prototype.toString.call(value) === "[object Object]";
}

function isString(value: unknown): value is string {
  return typeof value === "string";
}

function toBase64(bytes: Uint8Array): string {
  let binary = "";
  for (let at = 0; at < bytes.length; at += MAX_ARGUMENTS) {
    binary += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + MAX_ARGUMENTS));
  }
  return btoa(binary);
}

// Node's Buffer would put small results into a pool, where the `buffer` of one secret exposes others.
function fromBase64(text: string): Uint8Array {
  try {
    const binary = atob(text);
    const bytes = new Uint8Array(binary.length);
    for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
    return bytes;
  } catch {
    throw malformed();
  }
}

/** The arguments of one function call, which all go on the stack. */
const MAX_ARGUMENTS = 8192;
