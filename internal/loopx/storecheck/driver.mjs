// Calls LoopX's store code for process.go, with one JSON object on each line in both directions.
// The PostgreSQL adapter gets a driver that sends its statements the same way.
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/** @typedef {Record<string, (...args: unknown[]) => Promise<unknown>>} Store */
/** @typedef {{module?: string, class?: string, directory?: string, goal_id: string, tenant_id?: string}} Location */
/** @typedef {{call: number, store: Location, handle: number, method: string, args: unknown[]}} Call */
/** @typedef {{query: number, rows: unknown[], rowCount: number, error?: string, code?: string}} Rows */

const METHODS = ["storeIdentity", "loadAuthority", "commitAuthority", "readReceipt", "scanCommitted"];

/** @param {object} message */
const send = (message) => process.stdout.write(`${JSON.stringify(message)}\n`);

/** @type {Map<number, (rows: Rows) => void>} */
const pending = new Map();
let lastId = 0;

/**
 * @param {unknown} value
 * @returns {string | null} a parameter as node-postgres sends it
 */
function parameter(value) {
  if (value === null || value === undefined) return null;
  if (Array.isArray(value)) return `{${value.map((item) => JSON.stringify(parameter(item))).join(",")}}`;
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}

const database = {
  async connect() {
    const connection = ++lastId;
    return {
      /**
       * @param {string} text
       * @param {unknown[]} values
       */
      async query(text, values = []) {
        const query = ++lastId;
        /** @type {Rows} */
        const {rows, rowCount, error, code} = await new Promise((resolve) => {
          pending.set(query, resolve);
          send({query, connection, text, values: values.map(parameter)});
        });
        pending.delete(query);
        if (error) throw Object.assign(new Error(error), {code});
        return {rows, rowCount};
      },
      release: (/** @type {Error | undefined} */ error) => void send({release: connection, broken: Boolean(error)}),
    };
  },
};

/**
 * @param {Location} at
 * @returns {Promise<Store>}
 */
async function open(at) {
  if (!at.module) { // the gateway, whose hook is preloaded
    const loaded = Object.values(createRequire(join(process.cwd(), "driver")).cache);
    return loaded.find((module) => module?.exports.openStore)?.exports.openStore(at.directory, at);
  }
  const Class = (await import(pathToFileURL(at.module).href))[at.class ?? ""];
  if (!Class) throw new Error(`it does not export ${at.class}`);
  return at.tenant_id ? new Class(database, {tenant_id: at.tenant_id, goal_id: at.goal_id}) : new Class(at.directory, at.goal_id);
}

/**
 * Empties a value that its caller owns. A store that still refers to it gives a wrong answer later.
 * @param {unknown} value
 */
function erase(value) {
  if (typeof value !== "object" || value === null) return;
  for (const key of Object.keys(value)) {
    erase(Reflect.get(value, key));
    Reflect.set(value, key, null);
  }
}

/** @type {Map<string, Promise<Store>>} */
const handles = new Map();

/** @param {Call} request */
async function serve({call, store: at, handle, method, args}) {
  const key = JSON.stringify([at, handle]);
  const opening = handles.get(key) ?? open(at);
  handles.set(key, opening);
  let answer;
  try {
    const store = await opening;
    answer = method === "describe"
      ? {status: "ready", lacks: METHODS.filter((name) => typeof store[name] !== "function"), batches: "readReceipts" in store}
      : await store[method](...args);
  } catch (error) {
    answer = {status: "exception", reason: error instanceof Error ? error.message : String(error)};
  }
  send({call, answer: answer ?? null});
  erase([answer, args]);
}

// readline would also end a line at U+2028.
let line = "";
process.stdin.setEncoding("utf8").on("data", (/** @type {string} */ chunk) => {
  const parts = chunk.split("\n");
  const rest = parts.pop() ?? "";
  for (const part of parts) {
    const message = JSON.parse(line + part);
    line = "";
    if (message.call) void serve(message);
    else pending.get(message.query)?.(message);
  }
  line += rest;
});
