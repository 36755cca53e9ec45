package cli

import (
	"context"
	"fmt"

	"pingd/cmd/pingd/buildinfo"
	"pingd/cmd/pingd/config"
)

// completionCmd is "pingd completion".
type completionCmd struct {
	Shell string `arg:"" name:"SHELL"`
}

// Problems implements config.Checker.
func (c *completionCmd) Problems(config.Options) []config.Problem {
	return config.OneOf("pingd completion ", c.Shell, config.Shells()...)
}

// Run writes the completion script of a shell.
func (c *completionCmd) Run(_ context.Context, e *env) error {
	fmt.Fprint(e.raw, config.Completion(c.Shell, &commands{}))
	return nil
}

// manCmd is "pingd man".
type manCmd struct{}

// Run writes the manual page.
func (c *manCmd) Run(_ context.Context, e *env) error {
	fmt.Fprint(e.raw, config.Manual(buildinfo.Current().Version, &commands{}))
	return nil
}
