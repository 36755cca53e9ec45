package cli

import (
	"context"
	"fmt"

	"pingd/cmd/pingd/buildinfo"
)

// versionCmd is "pingd version". jsonFlag adds the flag --json.
type versionCmd struct{ jsonFlag }

// Run shows the version.
func (c *versionCmd) Run(_ context.Context, e *env) error {
	if c.JSON {
		return e.writeJSON(buildinfo.Current())
	}
	fmt.Fprintln(e.out, buildinfo.Current())
	return nil
}
