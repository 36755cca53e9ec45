package procs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ErrNoModule means that the working directory is not in a Go module.
var ErrNoModule = errors.New("not in a Go module")

// Build compiles a main package with the given build tags into dir, and returns the path of the
// binary. path is relative to this module's root, such as "cmd/pingd". A folder with a go.mod is
// built as its own module.
func Build(ctx context.Context, dir, path string, tags ...string) (string, error) {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return "", err
	}
	return build(ctx, filepath.Join(root, path), filepath.Join(dir, filepath.Base(path)), tags...)
}

func build(ctx context.Context, folder, binary string, tags ...string) (string, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return "", fmt.Errorf("build %s: %w", folder, err)
	}
	// Go caches the binaries that `go run` links, but not the output of `go build`. With -exec cp,
	// `go run` copies the cached binary instead of running it, which saves the link step.
	cmd := exec.CommandContext(ctx, "go", "run", "-tags", strings.Join(tags, ","), "-exec", "cp", ".", binary)
	cmd.Dir = folder
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", folder, err, out)
	}
	return binary, nil
}

// ErrNoCommit means that the repository does not have a commit: it is a shallow clone, or
// the source is not in a repository.
var ErrNoCommit = errors.New("the repository here does not have the commit")

// BuildAt compiles the main package at path as of a commit, without changing the
// repository. It returns ErrNoCommit if the commit is missing.
func BuildAt(ctx context.Context, dir, commit, path string) (string, error) {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return "", err
	}
	source, err := sourceAt(ctx, root, commit)
	if err != nil {
		return "", err
	}
	return build(ctx, filepath.Join(source, path), filepath.Join(dir, filepath.Base(path)+"-"+commit))
}

// sourceAt returns the folder with the source of a commit. It stays in the user's cache, because
// Go compiles the same source again if it is in another folder.
func sourceAt(ctx context.Context, root, commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("unpack source of %s: %w", commit, err)
	}
	source := filepath.Join(cache, "pingd-test", "source-"+commit)
	if _, err := os.Stat(source); err == nil {
		return source, nil
	}
	if err := os.MkdirAll(filepath.Dir(source), 0o750); err != nil {
		return "", fmt.Errorf("unpack source of %s: %w", commit, err)
	}
	part, err := os.MkdirTemp(filepath.Dir(source), "part-")
	if err != nil {
		return "", fmt.Errorf("unpack source of %s: %w", commit, err)
	}
	defer os.RemoveAll(part)
	archive, unpacked := filepath.Join(part, "tar"), filepath.Join(part, "source")
	if out, err := exec.CommandContext(ctx, "git", "-C", root, "archive", "--prefix=source/", "--output="+archive, commit).CombinedOutput(); err != nil {
		return "", fmt.Errorf("read source of %s: %w: %w: %s", commit, ErrNoCommit, err, out)
	}
	if out, err := exec.CommandContext(ctx, "tar", "-xf", archive, "-C", part).CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack source of %s: %w\n%s", commit, err, out)
	}
	if err := os.Rename(unpacked, source); err != nil {
		if _, statErr := os.Stat(source); statErr != nil { // otherwise another test has just unpacked it
			return "", fmt.Errorf("unpack source of %s: %w", commit, err)
		}
	}
	return source, nil
}

// ModuleRoot returns the folder of this module, from whatever folder a test runs in.
func ModuleRoot(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find module: %w", err)
	}
	file := strings.TrimSpace(string(out))
	if file == "" || file == "/dev/null" {
		return "", ErrNoModule
	}
	return filepath.Dir(file), nil
}
