// Installed by loopx-migrate and preloaded through NODE_OPTIONS. In LoopX's own Node.js processes
// it supplies the store factory for shared Goals; in every other program it does nothing.
"use strict";

/** @typedef {{todo_id: string, owner: string, status: string, version: number}} Lease */
/** @typedef {{leases?: Lease[]}} State */
/** @typedef {{status: string, reason_code?: string, reason?: string, conflict_kind?: string, head?: State, prefetched?: Prefetched[], local?: boolean}} Answer */
/** @typedef {{method: string, answer: Answer}} Prefetched */
/** @typedef {{goal_id: string, operation_id?: string, [field: string]: unknown}} Fields */
/** @typedef {{goal_id: string, tenant_id: string, store_identity: string}} Selection */
/** @typedef {{sent: boolean, answer?: Answer, problem?: string}} Exchange */
/** @typedef {(...args: any[]) => any} AnyFunction */
/**
 * One run of a LoopX write, from taking the maintenance lock to releasing it.
 * @typedef {object} Attempt
 * @property {number} deadline when to stop waiting and repeating, by performance.now
 * @property {Lease[]} leases the active leases of the state that was loaded last
 * @property {Set<string>} foreign lease owners who are not registered on this host
 * @property {boolean} repeat it lost a collision or met a freeze
 * @property {boolean} [unprotected] LoopX judged leases without the hook's help
 * @property {boolean} written a commit was applied, or may have been
 * @property {{asked: Fields, prefetched: Prefetched[]}} [last] the last call sent, and the answers that came with its own
 */

const PACKAGE = "/loopx/control_plane/";
const SERVICE_TENANT = "loopx-migrate-service";
const WRAP = "loopx-migrate.withGateway";
// LoopX gives up after 10 to 15 s (reads) and 45 s (writes); our reason has to arrive before that.
const READ_TIMEOUT_MS = 12000;
const COMMIT_TIMEOUT_MS = 30000;
const READ_WAIT_MS = 8000;
const WRITE_WAIT_MS = 25000;
const POLL_MS = 150;
// How many gateways of its own the hook tries for one request.
const MOST_GATEWAYS = 3;
// How long before its answer LoopX may have read the registry, where it does not say.
const LONGEST_DECISION_MS = 10000;
// LoopX sends these requests, in this order, while it decides on a turn.
const READS_REQUEST = "work_item.interaction_reads.project";
const SEAL_REQUEST = "projection.envelope.seal";
const PLAN_REQUEST = "work_item.context.plan";
const CONTEXT_REQUEST = "work_item.context.project";

/** @type {import("node:async_hooks").AsyncLocalStorage<Attempt> | undefined} */
let attempts;
/**
 * From gateway.json beside this file. A command that checks LoopX writes none: it expects the
 * refusal of a frozen Goal at once.
 * @type {{schema_version?: string, address?: string, wait?: boolean}}
 */
let settings = {};

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => { setTimeout(resolve, ms); });

/** When a command that meets a freeze gives up. */
function waitUntil() {
  if (!settings.wait) return 0;
  return attempts?.getStore()?.deadline ?? performance.now() + READ_WAIT_MS;
}

/**
 * Lists the sockets to try: that of a service, or those of all running `exec` commands. The
 * variable comes second, because it is that of whichever agent started this process.
 * @returns {string[]}
 */
function sockets() {
  return [...new Set([settings.address, process.env.LOOPX_MIGRATE_GATEWAY])].flatMap((address) => {
    if (!address) return [];
    try {
      return require("node:fs").readdirSync(address).filter((name) => /\.(sock|port)$/.test(name))
        .toSorted().map((name) => `${address}/${name}`);
    } catch {
      return [address];
    }
  });
}

/** @type {() => string[] | Promise<string[]>} */
let findGateways = sockets;
/** @type {(failed: string) => string[] | Promise<string[]>} */
let replaceGateway = () => [];

/**
 * Connects to a gateway. On Windows a private file names a loopback port and a key for each end.
 * @param {string} path
 * @returns {{socket: import("node:net").Socket, key?: string}}
 */
function connect(path) {
  const net = require("node:net");
  if (process.platform !== "win32") return {socket: net.connect({path})};
  const {port, pid, client_key, gateway_key} = JSON.parse(require("node:fs").readFileSync(path, "utf8"));
  process.kill(pid, 0); // throws if it has ended; Windows takes seconds to refuse a connection
  const socket = net.connect({host: "127.0.0.1", port, noDelay: true});
  socket.write(client_key);
  return {socket, key: gateway_key};
}

/**
 * Sends a request once the gateway is ready for it. Rejects only before anything was sent.
 * @param {string} path
 * @param {string} request
 * @param {number} timeout
 * @returns {Promise<Exchange>}
 */
function exchange(path, request, timeout) {
  return new Promise((resolve) => {
    const {socket, key} = connect(path);
    const timer = setTimeout(() => finish({problem: "timed out"}), timeout);
    let proof = key ?? "";
    let sent = false;
    let line = "";
    /** @param {Omit<Exchange, "sent">} result */
    function finish(result) {
      clearTimeout(timer);
      socket.destroy();
      resolve({sent, ...result});
    }
    socket.setEncoding("utf8");
    socket.on("error", (error) => finish({problem: error.message}));
    socket.on("close", () => finish({problem: "connection closed"}));
    socket.on("data", (/** @type {string} */ chunk) => {
      line += chunk;
      if (!chunk.endsWith("\n")) return;
      if (!line.startsWith(proof)) {
        finish({problem: "another program has its port"});
        return;
      }
      try {
        /** @type {Answer} */
        const answer = JSON.parse(line.slice(proof.length));
        if (sent || answer.status !== "ready") {
          finish({answer});
          return;
        }
        sent = true;
        line = proof = "";
        socket.write(request);
      } catch {
        finish({problem: "malformed answer"});
      }
    });
  });
}

/**
 * Asks the first gateway that answers. As LoopX requires, failures are answers and not exceptions.
 * @param {string} method
 * @param {object} fields
 * @returns {Promise<Answer>}
 */
async function ask(method, fields) {
  const commit = method === "commit";
  const request = `${JSON.stringify({...fields, protocol: 1, method})}\n`;
  let problem = "none is running";
  const paths = await findGateways();
  for (const path of paths) {
    const result = await exchange(path, request, commit ? COMMIT_TIMEOUT_MS : READ_TIMEOUT_MS)
      .catch(() => /** @type {Exchange} */ ({sent: false}));
    if (result.answer) return result.answer;
    if (commit && result.sent) {
      return {status: "ambiguous", reason_code: "commit_outcome_unknown",
        reason: `the loopx-migrate gateway did not answer the commit (${result.problem}); read the receipt before any retry`};
    }
    problem = result.problem || problem;
    // The gateway may be ending, as after an upgrade.
    if (!result.sent && paths.length < MOST_GATEWAYS) paths.push(...await replaceGateway(path));
  }
  return {status: commit ? "failed" : "unavailable", reason_code: "gateway_unreachable", local: true,
    reason: `no loopx-migrate gateway answers (${problem}); start the service, or use loopx-migrate exec`};
}

/**
 * Takes the answer that the service sent ahead for exactly this call; see prefetch.go.
 * @param {Attempt | undefined} attempt
 * @param {string} method
 * @param {Fields} fields
 */
function takePrefetched(attempt, method, fields) {
  if (!attempt?.last) return undefined;
  const {asked, prefetched} = attempt.last;
  const same = prefetched[0]?.method === method && asked.goal_id === fields.goal_id &&
    (method === "load" || asked.operation_id === fields.operation_id);
  return same ? prefetched.shift()?.answer : undefined;
}

/**
 * Calls a store method, and waits while the Goal is frozen, the gateway busy or the service
 * restarting. None of these wrote anything.
 * @param {string} method
 * @param {Fields} fields
 * @returns {Promise<Answer>}
 */
async function call(method, fields) {
  const attempt = method === "identity" ? undefined : attempts?.getStore();
  const known = takePrefetched(attempt, method, fields);
  if (known) return known;
  const prefetch = attempt && (method === "commit" || !attempt.last);
  for (const until = waitUntil(); ; await sleep(POLL_MS)) {
    const began = performance.now();
    const {prefetched = [], local, ...answer} = await ask(method, {...fields, prefetch});
    if (attempt) attempt.last = {asked: fields, prefetched};
    const passing = !local && ["goal_frozen", "gateway_busy", "gateway_unreachable"].includes(answer.reason_code ?? "");
    // A connection can take seconds to fail, and the next try has to end in time too.
    const now = performance.now();
    if (!passing || now + (now - began) >= until) return answer;
  }
}

/** @param {State | undefined} state */
const activeLeases = (state) => Array.isArray(state?.leases) ? state.leases.filter((lease) => lease?.status === "active") : [];

/**
 * @param {Fields} goal
 * @param {{next_projection?: State}} request
 * @returns {Promise<Answer>}
 */
async function commitTo(goal, request) {
  const attempt = attempts?.getStore();
  if (!attempt) return call("commit", {...request, ...goal});
  if (attempt.unprotected) {
    return {status: "failed", reason_code: "loopx_hook_mismatch", reason: "this LoopX release checks leases with other arguments than loopx-migrate knows"};
  }
  // Counting a foreign owner as registered protects the lease; it must not let this host extend one.
  const granted = activeLeases(request.next_projection).find((lease) => attempt.foreign.has(lease.owner) &&
    !attempt.leases.some((old) => old.todo_id === lease.todo_id && old.version === lease.version));
  if (granted) {
    return {status: "failed", reason_code: "agent_not_listed", reason: `agent ${granted.owner} is not registered on this host`};
  }
  const answer = await call("commit", {...request, ...goal});
  attempt.repeat = answer.conflict_kind === "provider_revision_mismatch";
  attempt.written ||= answer.status === "applied" || answer.status === "ambiguous";
  return answer;
}

/**
 * @param {string} root
 * @param {Selection} selection
 * @param {() => Promise<Record<string, AnyFunction>>} [reopen] opens the store that the selector names now
 */
function openStore(root, {goal_id, tenant_id, store_identity}, reopen) {
  const goal = {runtime_root: root, goal_id, tenant_id, store_identity};
  /**
   * A read holds no lock, so this host can move the Goal to a local store in the middle of it.
   * @param {Promise<Answer>} asked
   * @param {(store: Record<string, AnyFunction>) => Promise<Answer>} again
   */
  async function follow(asked, again) {
    const answer = await asked;
    return answer.reason_code === "goal_left_server" && reopen ? reopen().then(again, () => answer) : answer;
  }
  return {
    providerKind: "postgresql",
    storeIdentity: async () => await mismatch(tenant_id === SERVICE_TENANT) ?? call("identity", goal),
    async loadAuthority() {
      const answer = await follow(call("load", goal), (store) => store.loadAuthority());
      const attempt = attempts?.getStore();
      if (attempt && answer.head) attempt.leases = activeLeases(answer.head);
      return answer;
    },
    readReceipt: (/** @type {string} */ operation_id) =>
      follow(call("receipt", {operation_id, ...goal}), (store) => store.readReceipt(operation_id)),
    scanCommitted: (/** @type {string | null} */ after_cursor, /** @type {number} */ limit) =>
      follow(call("scan", {after_cursor, limit, ...goal}), (store) => store.scanCommitted(after_cursor, limit)),
    commitAuthority: (/** @type {object} */ request) => commitTo(goal, request),
  };
}

/**
 * A migration can make this read wait, so it must not block the event loop.
 * @param {string} root
 * @param {string} goal
 * @returns {Promise<string>} the text of the Goal's selector, empty if there is none
 */
async function readSelector(root, goal) {
  try {
    const hash = require("node:crypto").createHash("sha256").update(goal).digest("hex");
    return await require("node:fs/promises").readFile(`${root}/authority/provider-${hash}.json`, "utf8");
  } catch {
    return "";
  }
}

/**
 * Adds the factory to LoopX's opening function, and waits while this host has frozen the Goal.
 * A caller's own factory wins.
 * @param {AnyFunction} open
 * @returns {AnyFunction}
 */
function withGateway(open) {
  return async (...args) => {
    const [root, goal, dependencies, ...rest] = args;
    const reopen = async () => (await open(root, goal, {}, ...rest)).store;
    const openPostgresqlStore = (/** @type {Selection} */ selection) => openStore(root, selection, reopen);
    for (const until = waitUntil(); ; await sleep(POLL_MS)) {
      const before = await readSelector(root, goal);
      try {
        // A local Goal gets its arguments untouched, whatever a later LoopX makes of them.
        return await (before.includes('"postgresql"') ? open(root, goal, {openPostgresqlStore, ...dependencies}, ...rest) : open(...args));
      } catch (error) {
        const moving = before.includes("loopx_migrate_frozen_selector_v1") || before !== await readSelector(root, goal);
        if (!moving || performance.now() >= until) throw error;
        const attempt = attempts?.getStore();
        if (!attempt) continue;
        attempt.repeat = true; // a write must wait outside the lock, which the migration needs
        throw error;
      }
    }
  };
}

/**
 * Runs a write again after it lost a collision with another host or met a freeze. LoopX then
 * reloads the state and decides anew.
 * @param {AnyFunction} write
 * @returns {AnyFunction}
 */
function withRetry(write) {
  return async (...args) => {
    const deadline = performance.now() + WRITE_WAIT_MS;
    for (let round = 1; ; round++) {
      /** @type {Attempt} */
      const attempt = {deadline, leases: [], foreign: new Set(), repeat: false, written: false};
      const final = () => !attempt.repeat || attempt.written || performance.now() >= deadline;
      try {
        const result = await attempts?.run(attempt, write, ...args);
        if (final()) return result;
      } catch (error) {
        if (final()) throw error;
      }
      await sleep(Math.random() * Math.min(40 * 2 ** round, 640));
    }
  };
}

/**
 * LoopX ignores a lease whose owner is not registered on the deciding host. In a shared Goal
 * that owner works on another host, so during a write the holder of a lease counts as registered.
 * @param {readonly string[]} registered
 * @param {string} owner
 */
function withHolder(registered, owner) {
  if (!Array.isArray(registered) || typeof owner === "object" && owner !== null) throw new TypeError("the arguments have changed");
  const attempt = attempts?.getStore();
  if (!attempt?.leases.some((lease) => lease.owner === owner) || registered.includes(owner)) return registered;
  attempt.foreign.add(owner);
  return [...registered, owner];
}

/**
 * Changes a function's arguments only in a write that has loaded leases through the gateway. If
 * they have another shape than expected, those leases are unprotected and the write is refused.
 * @param {(...args: any[]) => any[]} change
 * @returns {(original: AnyFunction) => AnyFunction}
 */
function forSharedLeases(change) {
  return (original) => (...args) => {
    const attempt = attempts?.getStore();
    if (attempt?.leases.length) {
      try {
        args = change(...args);
      } catch {
        attempt.unprotected = true;
      }
    }
    return original(...args);
  };
}

/** @type {string | undefined} */
let knownTurnRequest;

/** The last request of a decision that names its Goal and runtime root, in this release of LoopX. */
function turnRequest() {
  if (knownTurnRequest) return knownTurnRequest;
  let source = "";
  try {
    source = require("node:fs").readFileSync(new URL(`${packageURL}work_items/context_readback.py`), "utf8");
  } catch {
    // Another module sends READS_REQUEST.
  }
  if (source.includes('{"packet": payload}')) knownTurnRequest = PLAN_REQUEST;
  else knownTurnRequest = source.includes('"source_context"') ? CONTEXT_REQUEST : READS_REQUEST;
  return knownTurnRequest;
}

/**
 * When LoopX read the registry, according to the envelope of an answer. Without one, it is the earliest likely time.
 * @param {any} [envelope]
 */
function registryReadTime(envelope) {
  const read = envelope?.sources?.find?.((/** @type {any} */ source) => source?.source_id === "registry");
  return Date.parse(read?.last_read_at) || Date.now() - LONGEST_DECISION_MS;
}

/**
 * The decisions whose envelope is sealed and whose CONTEXT_REQUEST has not come yet, the oldest read first.
 * @type {{readAt: number, sealedAt: number}[]}
 */
let openDecisions = [];
/**
 * The read time of the decision that was last dropped from them, in case its command was only slow.
 * @type {number | undefined}
 */
let droppedReadAt;

/** @param {any} envelope that of the status on which a decision rests */
function openDecision(envelope) {
  const sealedAt = performance.now();
  // Commands that only report a decision never close it.
  const recent = openDecisions.filter((decision) => sealedAt - decision.sealedAt < LONGEST_DECISION_MS);
  if (recent.length < openDecisions.length) droppedReadAt = openDecisions[0].readAt;
  openDecisions = [...recent, {readAt: registryReadTime(envelope), sealedAt}].toSorted((a, b) => a.readAt - b.readAt);
}

/** Requests do not say which command sent them, so each open decision is answered with the oldest read of all. */
function closeDecision() {
  const readAt = openDecisions[0]?.readAt ?? droppedReadAt ?? registryReadTime();
  openDecisions.pop();
  return readAt;
}

/**
 * The runtime root and the Goal on which a request may give an agent a turn, and when LoopX read its registry.
 * Only PLAN_REQUEST shows whether a gate allows a bounded turn, so the others count whatever the decision is.
 * @param {string} method
 * @param {any} params
 * @returns {{root: string, goal: string, readAt: number} | undefined}
 */
function turnIn(method, params) {
  const packet = method === PLAN_REQUEST && params?.packet;
  if (packet?.goal_id && (packet.should_run || packet.safe_bypass_allowed)) {
    return {root: packet.runtime_root, goal: packet.goal_id, readAt: registryReadTime(packet.projection_envelope)};
  }
  if (method === CONTEXT_REQUEST && method === turnRequest()) {
    return {root: params?.source_context?.runtime_root, goal: params?.source_context?.goal_id, readAt: closeDecision()};
  }
  if (method === READS_REQUEST && method === turnRequest()) {
    const word = /--runtime-root ((?:'[^']*'|"'"|[^\s'])+)/.exec(params?.command_prefix)?.[1] ?? "";
    return {root: word.replaceAll(/'([^']*)'|"(')"/g, "$1$2"), goal: params?.goal_id, readAt: registryReadTime()};
  }
  return undefined;
}

/** Set if LoopX has renamed or removed its turnRequest, so that no turn would be checked. */
let turnsUnchecked = false;

/**
 * LoopX takes a stop from local files. Before it gives a turn on a joined Goal, the gateway confirms that
 * they held the owner's current decisions; see turn.go.
 * @param {AnyFunction} dispatch
 * @returns {AnyFunction}
 */
function withTurnCheck(dispatch) {
  return async (...args) => {
    const [handlers, method, params] = args;
    turnsUnchecked = handlers?.has?.(turnRequest()) === false;
    if (method === SEAL_REQUEST && params?.projection === "quota_should_run") openDecision(params.upstream?.[0]);
    const turn = turnIn(method, params);
    const selector = turn ? await readSelector(turn.root, turn.goal) : "";
    if (turn && selector.includes(`"${SERVICE_TENANT}"`)) {
      const {goal_id, tenant_id, store_identity} = JSON.parse(selector);
      const answer = tenant_id === SERVICE_TENANT && await call("describe",
        {runtime_root: turn.root, goal_id, tenant_id, store_identity, follows: true, registry_read_at_ms: turn.readAt});
      if (answer && answer.status !== "described") {
        // LoopX shows the message of its own errors only. If that class is gone, this throws too.
        const {EffectRuntimeConflictError} = await import(`${packageURL}effect_runtime_errors.ts`);
        throw new EffectRuntimeConflictError(`the owner's decisions could not be confirmed: ${answer.reason}`, answer.reason_code);
      }
    }
    return dispatch(...args);
  };
}

/**
 * The LoopX functions that are rebound as their modules load. CheckLoopX in release.go has those that every shared Goal needs.
 * @type {Record<string, {name: string, wrap: (original: AnyFunction) => AnyFunction, joinedOnly?: boolean, bound?: boolean}>}
 */
const REBOUND = {
  "effect_runtime_handlers.ts": {name: "dispatchEffectRuntimeMethod", wrap: withTurnCheck, joinedOnly: true},
  "coordination/local_authority_provider.ts": {name: "openLocalAuthorityStoreHandle", wrap: withGateway},
  "coordination/local_authority_write.ts": {name: "withCanonicalWriter", wrap: withRetry},
  "work_items/task_lease_eligibility.ts": {name: "leaseOwnerRejection",
    wrap: forSharedLeases((todo, owner, registered, ...rest) => [todo, owner, withHolder(registered, owner), ...rest])},
  "coordination/todo_lifecycle_decision.ts": {name: "ownerIdentityEligible",
    wrap: forSharedLeases((request, owner, ...rest) =>
      [{...request, registered_agents: withHolder(request.registered_agents, owner)}, owner, ...rest])},
};

/** The URL of LoopX's package, once one of its modules has loaded. */
let packageURL = "";

/**
 * Refuses a shared Goal to a LoopX in which a function could not be rebound.
 * @param {boolean} joined
 * @returns {Promise<Answer | undefined>}
 */
async function mismatch(joined) {
  if (!packageURL) return undefined;
  if (joined && turnsUnchecked) {
    return {status: "failed", reason_code: "loopx_hook_mismatch",
      reason: `this LoopX release lacks ${turnRequest()}, which loopx-migrate needs to enforce the owner's stop`};
  }
  for (const [file, target] of Object.entries(REBOUND)) {
    if (target.joinedOnly && !joined) continue;
    if (!target.bound) await import(packageURL + file).catch(() => {}); // LoopX loads modules on demand
    if (!target.bound) {
      return {status: "failed", reason_code: "loopx_hook_mismatch",
        reason: `this LoopX release lacks ${target.name}, which loopx-migrate needs to share a Goal safely`};
    }
  }
  return undefined;
}

/** Tells gateways that the background process with this token has the hook; see runtime.go. */
function announce() {
  const locator = process.argv.indexOf("--info") + 1;
  const token = process.env.LOOPX_EFFECT_RUNTIME_TOKEN;
  if (locator && token) require("node:fs").writeFileSync(`${process.argv[locator]}.hook`, token, {mode: 0o600});
}

function install() {
  const {registerHooks} = require("node:module");
  if (!registerHooks || Symbol.for(WRAP) in globalThis) return;
  attempts = new (require("node:async_hooks").AsyncLocalStorage)();
  try {
    settings = JSON.parse(require("node:fs").readFileSync(`${__dirname}/gateway.json`, "utf8"));
    if (settings.address) announce(); // an installed hook has a locator of its own
  } catch {
    // Without settings the variable names the gateway.
  }
  Object.defineProperty(globalThis, Symbol.for(WRAP), {
    value(/** @type {string} */ file, /** @type {AnyFunction} */ original, /** @type {(f: AnyFunction) => void} */ assign) {
      assign(REBOUND[file].wrap(original));
      REBOUND[file].bound = true;
    },
  });
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context);
      const file = Object.keys(REBOUND).find((name) => url.endsWith(PACKAGE + name));
      if (!file || !loaded.source) return loaded;
      packageURL = url.slice(0, -file.length);
      const {name} = REBOUND[file];
      // A release without that function must still open its other Goals.
      return {...loaded, source: `${loaded.source}
;try { globalThis[Symbol.for("${WRAP}")]("${file}", ${name}, (wrapped) => { ${name} = wrapped; }); } catch {}\n`};
    },
  });
}

if ((process.argv[1] || "").replaceAll("\\", "/").includes(PACKAGE)) install();

module.exports = {
  openStore,
  /**
   * Replaces the search, for a hook that starts its own gateway.
   * @param {typeof findGateways} find
   * @param {typeof replaceGateway} [replace] gives another gateway for one that did not take a request
   */
  useGateways(find, replace = replaceGateway) {
    findGateways = find;
    replaceGateway = replace;
  },
};
