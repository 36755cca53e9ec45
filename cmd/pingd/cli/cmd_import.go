package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/importer"
)

// importCmd is "pingd import".
type importCmd struct {
	File string `arg:"" name:"FILE" complete:"file"`
}

// errIncomplete is returned if parts of the file have no equivalent in pingd.
var errIncomplete = errors.New("some parts have no equivalent in pingd; the comments at the end of the output list them")

// Run converts another program's configuration file and prints the result.
func (c *importCmd) Run(_ context.Context, e *env) error {
	text, err := config.ReadText(c.File)
	if err != nil {
		return err // already names the file
	}
	result, err := importer.File(text, importer.Surroundings{Include: c.readIncludes, Env: os.Getenv})
	if err != nil {
		return fmt.Errorf("%s: %w\nhint: docs/migration.md lists the equivalent settings for other programs", c.File, err)
	}
	// Text is set for a compose file, which contains its settings and is not a file for --config.
	if result.Text == "" {
		fmt.Fprintf(e.out, "# Settings of pingd for this configuration of %s. Use them with --config=FILE.\n", result.Kind)
	}
	if err := result.Write(e.out); err != nil {
		return err
	}
	if len(result.Missing) > 0 {
		return errIncomplete
	}
	return nil
}

// readIncludes returns the contents of the files that an include pattern refers to, by file name.
// FILE may be in a copy of the configuration directory, so a path under /etc/nginx or /etc/haproxy
// is first looked up relative to FILE.
func (c *importCmd) readIncludes(pattern string) map[string]string {
	dir := filepath.Dir(c.File)
	// Includes in sites-available/shop.conf are relative to the directory of nginx.conf.
	parent := filepath.Join(dir, "..")
	candidates := []string{pattern}
	if !filepath.IsAbs(pattern) {
		candidates = []string{filepath.Join(dir, pattern), filepath.Join(parent, pattern)}
	}
	for _, configDir := range []string{"/etc/nginx/", "/etc/haproxy/", "/usr/local/etc/haproxy/"} {
		if rest, ok := strings.CutPrefix(pattern, configDir); ok {
			candidates = []string{filepath.Join(dir, rest), filepath.Join(parent, rest), pattern}
		}
	}
	for _, candidate := range candidates {
		found := map[string]string{}
		names, _ := filepath.Glob(candidate)
		for _, name := range names {
			if text, err := config.ReadText(name); err == nil {
				found[name] = text
			}
		}
		if len(found) > 0 {
			return found
		}
	}
	return nil
}
