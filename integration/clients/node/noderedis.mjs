// Shows how an application uses node-redis with pingd's Sentinel endpoint. The tests run this program.
//
//   node noderedis.mjs features|count SENTINELS MASTER PASSWORD KEY
//
// SENTINELS is host:port,host:port,...; an empty PASSWORD means none.
import assert from "node:assert/strict";
import { load, run } from "./run.mjs";

const [mode, list, name, password, key] = process.argv.slice(2);
const module = process.env.LIBRARY ?? "redis";
const { createSentinel, createClient, version } = await load(module);
const sentinelRootNodes = list.split(",").map((a) => {
  const i = a.lastIndexOf(":");
  return { host: a.slice(0, i), port: Number(a.slice(i + 1)) };
});

// connect needs only the addresses of the Sentinels and the name of the cluster.
function connect(options = {}, secret = password || undefined) {
  const sentinel = createSentinel({
    name,
    sentinelRootNodes,
    nodeClientOptions: { password: secret },
    sentinelClientOptions: { password: password || undefined },
    replicaPoolSize: 1, // reads go to the replicas
    RESP: 3,
    ...options,
  });
  sentinel.on("error", () => {}); // each command reports its own error
  return sentinel.connect();
}

const sentinel = await connect();

await run(mode, {
  library: `${module} ${version}`,
  increment: () => sentinel.incr(key),
  end: () => sentinel.destroy(),
  features: {
    async discovery() {
      const { port } = sentinel.getMasterNode();
      const direct = await createClient({ socket: { host: sentinel.getMasterNode().host, port }, password: password || undefined }).connect();
      assert.equal((await direct.role()).role, "master");
      direct.destroy();
    },
    async write_and_read() {
      assert.equal(await sentinel.set(key, "v", { expiration: { type: "EX", value: 60 } }), "OK");
      assert.equal(await sentinel.get(key), "v");
      await sentinel.hSet(`${key}:h`, { a: 1, b: 2 });
      assert.deepEqual({ ...(await sentinel.hGetAll(`${key}:h`)) }, { a: "1", b: "2" });
    },
    // Reads from replicas are linearizable: they see the latest write.
    async replica_read() {
      for (let i = 0; i < 20; i++) {
        await sentinel.set(key, String(i));
        assert.equal(await sentinel.get(key), String(i));
      }
    },
    // Without use(), each command waits for the reply to the previous command.
    async pipeline() {
      const replies = await sentinel.use((client) => Promise.all(Array.from({ length: 1000 }, () => client.incr(`${key}:p`))));
      assert.equal(Math.max(...replies), 1000);
      await sentinel.del(`${key}:p`);
    },
    async multi() {
      assert.deepEqual(await sentinel.multi().set(key, "1").incr(key).get(key).exec(), ["OK", 2, "2"]);
    },
    async watch_conflict() {
      const other = await connect(); // use() reserves the only connection to the master
      await sentinel.use(async (client) => {
        await client.watch(key);
        await other.set(key, "other");
        await assert.rejects(client.multi().set(key, "mine").exec(), /watched keys/);
      });
      other.destroy();
    },
    // node-redis publishes to a replica and subscribes at the master: messages reach all
    // nodes.
    async pubsub() {
      let received;
      const got = new Promise((resolve) => (received = resolve));
      await sentinel.subscribe(`${key}:c`, received);
      assert.equal(await sentinel.publish(`${key}:c`, "hello"), 1);
      assert.equal(await got, "hello");
      await sentinel.unsubscribe(`${key}:c`);
    },
    async scan() {
      await sentinel.mSet(Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`${key}:s${i}`, String(i)])));
      const found = new Set();
      let cursor = "0";
      do {
        const page = await sentinel.scan(cursor, { MATCH: `${key}:s*`, COUNT: 100 });
        page.keys.forEach((k) => found.add(k));
        cursor = page.cursor;
      } while (cursor !== "0");
      assert.equal(found.size, 500);
    },
    // Values that were read are cached until another client changes them, at any node.
    async caching() {
      const cached = await connect({ clientSideCache: { ttl: 0, maxEntries: 100, evictPolicy: "LRU" } });
      await sentinel.set(key, "old");
      assert.equal(await cached.get(key), "old");
      await sentinel.set(key, "new");
      for (let i = 0; (await cached.get(key)) !== "new"; i++) {
        assert.ok(i < 500, "the cache is stale");
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      cached.destroy();
    },
    async wrong_password() {
      if (!password) return;
      await assert.rejects(
        createClient({ socket: { ...sentinel.getMasterNode(), reconnectStrategy: false }, password: "wrong" }).on("error", () => {}).connect(),
        /WRONGPASS/,
      );
    },
  },
});
