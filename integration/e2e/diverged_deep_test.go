//go:build deep

package e2e

import (
	"bytes"
	"context"
	binaryenc "encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// A store's data differs from the rest of the cluster, which the released version does not notice.
// After a rolling upgrade, the store detects the divergence and rebuilds its data without exiting.
func TestUpgradeFindsDivergedStore(t *testing.T) {
	binary, old := pingdPath(t), releasedBinary(t, previousRelease)
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: old, Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	diverged, join := cluster.Stores[0], "--join="+strings.Join(cluster.RedisAddrs(), ",")
	// expectBalance makes the diverged store the leader, so that a read returns its own data.
	expectBalance := func(want string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			_, transferErr := respclient.Ask(ctx, diverged.Redis, "PINGD", "TRANSFER", diverged.Name())
			reply, err := respclient.Ask(ctx, diverged.Redis, "GET", "balance")
			if leader, _ := cluster.Leader(ctx); leader != diverged || reply.Text != want {
				return errors.Join(fmt.Errorf("the balance is %q, want %q from %s", reply.Text, want, diverged.Name()), transferErr, err)
			}
			return nil
		})
	}
	// restart stops a store, calls whileDown, and starts the store with the given binary.
	restart := func(n *procs.Node, program string, whileDown func()) {
		t.Helper()
		if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
		if err := n.Terminate(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
		whileDown()
		n.Use(program)
		if err := n.Restart(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Await(t, func(ctx context.Context) error {
		_, err := respclient.Ask(ctx, diverged.Redis, "SET", "balance", "EUR 1000")
		return err
	})
	expectBalance("EUR 1000")
	dir := labDir(t, lab, diverged.Name())
	// Wait for a snapshot, and then falsify the balance in it.
	testkit.Await(t, func(ctx context.Context) error {
		_, err := respclient.Ask(ctx, diverged.Redis, "BGREWRITEAOF")
		if found, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*[0-9]")); len(found) == 0 {
			return errors.Join(errors.New("no snapshot yet"), err)
		}
		return nil
	})
	restart(diverged, old, func() { changeSnapshots(t, dir, "EUR 1000", "EUR 1100") })
	expectBalance("EUR 1100")

	restart(diverged, binary, func() {})
	pid := diverged.PID()
	if out := runExpectingStatus(t, 1, "check", "--cluster", join); !strings.Contains(out, "runs pingd 0.2") {
		t.Errorf("the check does not name the stores that it cannot compare:\n%s", out)
	}
	restart(cluster.Stores[1], binary, func() {})
	restart(cluster.Stores[2], binary, func() {})

	testkit.Await(t, func(ctx context.Context) error {
		metrics, err := getter("http://" + diverged.Admin + "/metrics")(ctx)
		if err == nil && !strings.Contains(metrics, `pingd_raft_consistency{state="consistent"} 1`) {
			err = errors.New("the store has not been rebuilt and verified")
		}
		return err
	})
	expectBalance("EUR 1000")
	if !diverged.Running() || diverged.PID() != pid {
		t.Error("the process exited during the rebuild")
	}
	for _, args := range [][]string{{"check", "--cluster", join}, {"status", join}} {
		if out := runExpectingStatus(t, 0, args...); !strings.Contains(out, "the data of store1 had diverged") {
			t.Errorf("pingd %s does not mention the rebuild:\n%s", args[0], out)
		}
	}
	kept, _ := filepath.Glob(filepath.Join(dir, "diverged", "*"))
	if len(kept) != 1 {
		t.Fatalf("want one copy of the diverged data, got %v", kept)
	}
	runExpectingStatus(t, 0, "check", kept[0])
}

// changeSnapshots replaces a text in the snapshots of a stopped store and corrects the checksums.
// The result is a snapshot that the store could have written from corrupt data in its memory.
func changeSnapshots(t *testing.T, dir, from, to string) {
	t.Helper()
	snapshots, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*[0-9]"))
	for _, snapshot := range snapshots {
		statePath, metaPath := filepath.Join(snapshot, "state.bin"), filepath.Join(snapshot, "meta.json")
		state, stateErr := os.ReadFile(statePath)
		metaText, metaErr := os.ReadFile(metaPath)
		var meta map[string]any
		if err := errors.Join(stateErr, metaErr, json.Unmarshal(metaText, &meta)); err != nil {
			t.Fatal(err)
		}
		// The blocks follow the snapshot's magic string.
		_, blocks, _ := bytes.Cut(state, []byte("PINGDKV\x01"))
		const checksumOffset, headerSize = 8, 16 // a block is its length, its checksum and its records
		for len(blocks) > 0 {
			records := blocks[headerSize : headerSize+binaryenc.LittleEndian.Uint64(blocks)]
			copy(records, bytes.ReplaceAll(records, []byte(from), []byte(to)))
			binaryenc.LittleEndian.PutUint64(blocks[checksumOffset:], xxhash.Sum64(records))
			blocks = blocks[headerSize+len(records):]
		}
		meta["CRC"] = binaryenc.BigEndian.AppendUint64(nil, crc64.Checksum(state, crc64.MakeTable(crc64.ECMA)))
		metaText, err := json.Marshal(meta)
		if err := errors.Join(err, os.WriteFile(statePath, state, 0o600), os.WriteFile(metaPath, metaText, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}
