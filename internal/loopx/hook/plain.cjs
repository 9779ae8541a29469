// Installed by loopx-migrate hook, and loaded into the background process of plain LoopX. It loads
// the hook, and starts a gateway at the first call for a shared Goal. Local Goals start none.
"use strict";

const {spawn} = require("node:child_process");
const {existsSync, readFileSync} = require("node:fs");

/** @typedef {{socket: string, stop: () => void}} Gateway */

/** @type {Promise<Gateway | undefined> | undefined} */
let running;

/**
 * The gateway ends when its standard input closes, and so with this process, however that ends. Its
 * settings come from the installation: this process has the environment of whichever agent came first.
 * @returns {Promise<Gateway | undefined>}
 */
function startGateway() {
  return new Promise((resolve) => {
    const {program, home, postgres} = JSON.parse(readFileSync(`${__dirname}/gateway.json`, "utf8"));
    const words = [...postgres ? [`--postgres=${postgres}`] : [], "--timeout=0s", "exec-gateway", "serve"];
    const child = spawn(program, words, {env: {HOME: home, LOOPX_MIGRATE_CONFIG: "off"}, cwd: "/", stdio: ["pipe", "pipe", "ignore"]});
    let socket = "";
    const gateway = {get socket() { return socket.trim(); }, stop: () => { child.stdin.destroy(); }};
    for (const event of ["error", "exit"]) {
      child.on(event, () => {
        socket = "";
        resolve(undefined);
      });
    }
    child.stdin.on("error", () => {});
    child.stdout.setEncoding("utf8").on("data", (/** @type {string} */ chunk) => {
      socket += chunk;
      if (socket.endsWith("\n")) resolve(gateway);
    });
    // None of them may keep this process from ending when it is idle.
    for (const handle of [child, child.stdin, child.stdout]) /** @type {{unref?: () => void}} */ (handle).unref?.();
  });
}

/**
 * Replaces a gateway that has ended, or whose socket a cleaner of the temporary directory has removed.
 * @param {string} [failed] the socket of a gateway that did not take a request, and is replaced too
 * @returns {Promise<string[]>}
 */
async function ownGateway(failed) {
  const earlier = running;
  const gateway = await earlier;
  if (gateway && gateway.socket !== failed && existsSync(gateway.socket)) return [gateway.socket];
  gateway?.stop();
  if (running === earlier) running = startGateway().catch(() => undefined);
  const started = await running;
  return started ? [started.socket] : [];
}

require(`${__dirname}/hook.cjs`).useGateways(ownGateway, ownGateway);
