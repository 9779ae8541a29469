// Installed by loopx-migrate and preloaded through NODE_OPTIONS. In LoopX's own Node.js processes
// it supplies the PostgreSQL store factory; in every other program it does nothing.
"use strict";

/** @typedef {{status: string, reason_code?: string, reason?: string}} Answer */
/** @typedef {{goal_id: string, tenant_id: string, store_identity: string}} Selection */
/** @typedef {{sent: boolean, answer?: Answer, problem?: string}} Exchange */
/** @typedef {(root: string, goal: string, dependencies?: object, ...rest: unknown[]) => unknown} Open */

const PROVIDER = "/loopx/control_plane/coordination/local_authority_provider.ts";
const WRAP = "loopx-migrate.withGateway";
// LoopX gives up after 15 s (reads) and 45 s (writes); our reason has to arrive before that.
const READ_TIMEOUT_MS = 12000;
const COMMIT_TIMEOUT_MS = 30000;

/**
 * Lists the sockets to try: that of a service, or those of all running `exec` commands.
 * @returns {string[]}
 */
function sockets() {
  const address = process.env.LOOPX_MIGRATE_GATEWAY;
  if (!address) return [];
  try {
    return require("node:fs").readdirSync(address).filter((name) => name.endsWith(".sock"))
      .toSorted().map((name) => `${address}/${name}`);
  } catch {
    return [address];
  }
}

/**
 * Sends a request once the gateway is ready for it. Never rejects.
 * @param {string} path
 * @param {string} request
 * @param {number} timeout
 * @returns {Promise<Exchange>}
 */
function exchange(path, request, timeout) {
  return new Promise((resolve) => {
    const socket = require("node:net").connect({path}).setEncoding("utf8");
    const timer = setTimeout(() => finish({problem: "timed out"}), timeout);
    let sent = false;
    let line = "";
    /** @param {Omit<Exchange, "sent">} result */
    function finish(result) {
      clearTimeout(timer);
      socket.destroy();
      resolve({sent, ...result});
    }
    socket.on("error", (error) => finish({problem: error.message}));
    socket.on("close", () => finish({problem: "connection closed"}));
    socket.on("data", (/** @type {string} */ chunk) => {
      line += chunk;
      if (!chunk.endsWith("\n")) return;
      try {
        /** @type {Answer} */
        const answer = JSON.parse(line);
        if (sent || answer.status !== "ready") {
          finish({answer});
          return;
        }
        sent = true;
        line = "";
        socket.write(request);
      } catch {
        finish({problem: "malformed answer"});
      }
    });
  });
}

/**
 * Calls a store method. As LoopX requires, failures are answers and not exceptions.
 * @param {string} method
 * @param {object} fields
 * @returns {Promise<Answer>}
 */
async function call(method, fields) {
  const commit = method === "commit";
  const request = `${JSON.stringify({...fields, protocol: 1, method})}\n`;
  let problem = "none is running";
  for (const path of sockets()) {
    const result = await exchange(path, request, commit ? COMMIT_TIMEOUT_MS : READ_TIMEOUT_MS);
    if (result.answer) return result.answer;
    if (commit && result.sent) {
      return {status: "ambiguous", reason_code: "commit_outcome_unknown",
        reason: `the loopx-migrate gateway did not answer the commit (${result.problem}); read the receipt before any retry`};
    }
    problem = result.problem || problem;
  }
  return {status: commit ? "failed" : "unavailable", reason_code: "gateway_unreachable",
    reason: `no loopx-migrate gateway answers (${problem}); start the service, or use loopx-migrate exec`};
}

/**
 * @param {string} root
 * @param {Selection} selection
 */
function openStore(root, {goal_id, tenant_id, store_identity}) {
  const goal = {runtime_root: root, goal_id, tenant_id, store_identity};
  return {
    providerKind: "postgresql",
    storeIdentity: () => call("identity", goal),
    loadAuthority: () => call("load", goal),
    readReceipt: (/** @type {string} */ operation_id) => call("receipt", {operation_id, ...goal}),
    scanCommitted: (/** @type {string | null} */ after_cursor, /** @type {number} */ limit) =>
      call("scan", {after_cursor, limit, ...goal}),
    commitAuthority: (/** @type {object} */ commit) => call("commit", {...commit, ...goal}),
  };
}

/**
 * Adds the factory to LoopX's opening function. A caller's own factory wins.
 * @param {Open} open
 * @returns {Open}
 */
function withGateway(open) {
  return (root, goal, dependencies, ...rest) => open(root, goal,
    {openPostgresqlStore: (/** @type {Selection} */ selection) => openStore(root, selection), ...dependencies}, ...rest);
}

// All of LoopX's ways to open a store end in one function, which is rebound as its module loads.
function install() {
  const {registerHooks} = require("node:module");
  if (!registerHooks || Symbol.for(WRAP) in globalThis) return;
  Object.defineProperty(globalThis, Symbol.for(WRAP), {value: withGateway});
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      if (!url.endsWith(PROVIDER) || !loaded.source) return loaded;
      // A release without that function must still open its other Goals.
      return {...loaded, source: `${loaded.source}
;try { openLocalAuthorityStoreHandle = globalThis[Symbol.for("${WRAP}")](openLocalAuthorityStoreHandle); } catch {}\n`};
    },
  });
}

if ((process.argv[1] || "").includes("/loopx/control_plane/")) install();

module.exports = {openStore};
