// Implements the two modes of the Node.js example programs, "features" and "count".
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

// load imports a library from NODE_LIBRARIES, the directory that npm installed it in.
export async function load(module) {
  const require = createRequire(`${process.env.NODE_LIBRARIES ?? process.cwd()}/`);
  const exports = await import(pathToFileURL(require.resolve(module)).href);
  const { version } = require(`${module}/package.json`);
  return { ...exports.default, ...exports, version };
}

// run tests each feature in the mode "features". In any other mode it increments a key every 20 ms
// until the process is stopped.
export async function run(mode, { library, features, increment, end }) {
  if (mode === "features") {
    for (const [name, test] of Object.entries(features)) {
      try {
        await Promise.race([
          test(),
          new Promise((_, reject) => setTimeout(() => reject(new Error("timed out after 20 s")), 20_000).unref()),
        ]);
        console.log("ok", name);
      } catch (e) {
        console.log("fail", name, String(e.message).split("\n").join(" "));
      }
    }
    console.log("library", library);
    await end();
    process.exit(0);
  }
  console.log("library", library);
  for (;;) {
    const next = new Promise((resolve) => setTimeout(resolve, 20));
    try {
      console.log("ack", await increment());
    } catch (e) {
      console.log("err", e.name, String(e.message).split(/[.\n]/)[0]);
    }
    await next;
  }
}
