package testkit

import (
	"os"
	"os/exec"
)

// TB is the part of *testing.T and *testing.B that the test kit uses.
type TB interface {
	Helper()
	Name() string
	TempDir() string
	Cleanup(func())
	Failed() bool
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Cases returns how many random cases a test tries: thorough with the build tag deep, else quick.
func Cases(quick, thorough int) int {
	if Deep {
		return thorough
	}
	return quick
}

// RequireE2E fails a test that uses something real, named by what, without the build tag e2e.
func RequireE2E(t TB, what string) {
	t.Helper()
	if !E2E {
		t.Fatalf("this test uses %s: run it in testkit.Simulate, or move it to a file with the build tag e2e", what)
	}
}

// Need returns the path of a program. If the program is missing, the test fails and names the
// package that has it.
func Need(t TB, program, pkg string) string {
	t.Helper()
	RequireE2E(t, "the program "+program)
	path, err := exec.LookPath(program)
	if err != nil {
		t.Fatalf("%s is missing: install %s, or run .ci/setup", program, pkg)
	}
	return path
}

// NeedRoot fails the test unless root runs it.
func NeedRoot(t TB) {
	t.Helper()
	RequireE2E(t, "the privileges of root")
	if os.Getuid() != 0 {
		t.Fatalf("this test creates namespaces, disks or users: run it as root")
	}
}
