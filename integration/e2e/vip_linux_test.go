//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// --vip-notify names a command that pingd runs when it takes or releases a virtual address, for
// example to call a cloud's API. A command that fails is retried and raises an alert. The move of
// the address is not complete until the command succeeds.
func TestFailedVIPNotifyIsReported(t *testing.T) {
	t.Parallel()
	ctx := testkit.Context(t)
	h1 := procs.NewLAN(t).AddMachine("h1")
	h1.Install(pingdPath(t), "pingd")
	// The successful call leaves a background process that keeps the output open.
	h1.WriteFile("/usr/local/bin/cloud", `#!/bin/sh
[ -e /run/api-works ] || { echo "token=hunter2 was refused"; exit 22; }
[ "$VIP_STATE" = released ] || sleep 600 &
`, 0o755)
	service, err := h1.Start(ctx, "pingd", "pingd --role=store,proxy,monitor --data=/var/lib/pingd --proxy-addr=0.0.0.0:80 '--route=/ answer=200:ok' --vip=10.0.0.100/24 --vip-notify=cloud")
	if err != nil {
		t.Fatal(err)
	}
	awaitStatus := func(want ...string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			status, _ := h1.Run(ctx, "pingd status")
			if strings.Contains(status, "hunter2") {
				t.Errorf("the command's output leaks into the status:\n%s", status)
			}
			for _, text := range want {
				if !strings.Contains(status, text) {
					return fmt.Errorf("pingd status lacks %q:\n%s", text, status)
				}
			}
			return nil
		})
	}
	awaitStatus("virtual address 10.0.0.100: moving to h1, not complete: --vip-notify failed on h1: exit status 22", "the address 10.0.0.100 has not moved")
	h1.WriteFile("/run/api-works", "", 0o644)
	awaitStatus("virtual address 10.0.0.100: h1, since")

	if err := service.Terminate(ctx); err != nil {
		t.Fatal(err)
	}
	if left, err := h1.Run(ctx, "nft list tables; ip address"); err != nil || strings.Contains(left, "10.0.0.100") {
		t.Errorf("after the stop: %v\n%s", err, left)
	}
}
