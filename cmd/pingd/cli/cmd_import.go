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

type importCmd struct {
	File string `arg:"" name:"FILE" complete:"file"`
}

// errIncomplete is the result of an import with parts that have no counterpart.
var errIncomplete = errors.New("not everything has a counterpart: the comments at the end say what and why")

// Run prints the settings that a configuration of another program becomes.
func (c *importCmd) Run(_ context.Context, e *env) error {
	text, err := config.ReadText(c.File)
	if err != nil {
		return err // names the file
	}
	result, err := importer.File(text, importer.Surroundings{Include: c.include, Env: os.Getenv})
	if err != nil {
		return fmt.Errorf("%s: %w\nhint: docs/migration.md has the settings of other files", c.File, err)
	}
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

// include returns the files that a pattern in FILE means. nginx and HAProxy have them in /etc;
// a copy of that directory will do.
func (c *importCmd) include(pattern string) map[string]string {
	dir := filepath.Dir(c.File)
	above := filepath.Join(dir, "..") // of sites-available/shop.conf, whose includes begin in the directory of nginx.conf
	places := []string{pattern}
	if !filepath.IsAbs(pattern) {
		places = []string{filepath.Join(dir, pattern), filepath.Join(above, pattern)}
	}
	for _, usual := range []string{"/etc/nginx/", "/etc/haproxy/", "/usr/local/etc/haproxy/"} {
		if rest, ok := strings.CutPrefix(pattern, usual); ok {
			places = []string{filepath.Join(dir, rest), filepath.Join(above, rest), pattern}
		}
	}
	for _, place := range places {
		found := map[string]string{}
		names, _ := filepath.Glob(place)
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
