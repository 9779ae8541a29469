// Calls LoopX's store code for process.go, with one JSON object on each line in both directions.
// The PostgreSQL adapter gets a driver that sends its statements the same way.
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/** @typedef {Record<string, (...args: unknown[]) => Promise<unknown>>} Store */
/** @typedef {{module?: string, class?: string, directory?: string, root?: string, goal_id: string, tenant_id?: string}} Location */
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
  if (at.root) {
    const provider = await import(new URL("local_authority_provider.ts", pathToFileURL(at.module)).href);
    const openPostgresqlStore = (/** @type {Location} */ selected) => open({...at, ...selected, root: ""});
    return provider.openLocalAuthorityStore(at.root, at.goal_id, {openPostgresqlStore});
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

/**
 * @param {unknown} error
 * @returns {string | undefined} the code with which LoopX has refused to open a store
 */
const refusalCode = (error) => Reflect.get(Object(error), "reasonCode");

/** @type {Record<string, (at: Location, ...args: string[]) => Promise<object>>} the calls that are not methods of a store */
const OWN_CALLS = {
  async describe(at) {
    const store = await open({...at, root: ""});
    const opens = Boolean(at.root) && await open(at).then(
      (opened) => METHODS.every((name) => name in Object(opened)),
      (error) => ![undefined, "local_authority_provider_unavailable"].includes(refusalCode(error)),
    );
    const lacks = METHODS.filter((name) => typeof store[name] !== "function");
    const schema = at.module && (await import(pathToFileURL(at.module).href)).POSTGRESQL_SCHEMA_VERSION;
    return {status: "ready", lacks, batches: "readReceipts" in store, opens, schema};
  },
  async installSchema(at, identity) {
    const install = (await import(pathToFileURL(at.module ?? "").href)).installPostgreSqlAuthorityStoreSchema;
    if (!install) return {status: "unknown"};
    await install(database, identity);
    return {status: "installed"};
  },
  async editDatabase(_, path, statement) {
    const sqlite = new (await import("node:sqlite")).DatabaseSync(path);
    try {
      sqlite.exec("PRAGMA synchronous = OFF; PRAGMA foreign_keys = OFF");
      return {status: sqlite.prepare(statement).run().changes ? "edited" : "unchanged"};
    } finally {
      sqlite.close();
    }
  },
};

/** @param {Call} request */
async function callStore({store: at, handle, method, args}) {
  const key = JSON.stringify([at, handle]);
  const opening = handles.get(key) ?? open(at);
  handles.set(key, opening);
  return opening.then(
    (store) => store[method](...args),
    (error) => ({status: "failed", reason_code: refusalCode(error), reason: String(error?.message)}),
  );
}

/** @param {Call} request */
async function serve(request) {
  const {call, store: at, method, args} = request;
  let answer;
  try {
    answer = await (OWN_CALLS[method]?.(at, ...args.map(String)) ?? callStore(request));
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
