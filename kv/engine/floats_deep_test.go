//go:build deep

package engine

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"pingd/integration/testkit"
)

// Replicas on amd64 and arm64 must compute the same numbers. On arm64 the compiler fuses x*y + z
// into one instruction that rounds only once; writing float64(x*y) + z prevents that. Functions
// such as math.Sin and math.Exp also have different code there. Functions that only truncate or
// scale a number are safe, because they do not round.
//
// The test compiles the engine for arm64, and searches the assembly for fused instructions and for
// calls of package math.
func TestFloatsAreTheSameOnEveryCPU(t *testing.T) {
	cmd := exec.Command(testkit.Need(t, "go", "golang"), "build", "-gcflags=-S", "./...")
	cmd.Env = append(os.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	out, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	cpuDependent := regexp.MustCompile(`\((\S+)\)\s+(FN?M(?:ADD|SUB)[SD]\s|CALL\s+math\.\w+)`) // the source position and the instruction
	exact := regexp.MustCompile(`math\.(frexp|ldexp|mod|Frexp|Ldexp|Mod|Trunc|Floor|Ceil)$`)
	instructions := 0
	lines := bufio.NewScanner(out)
	for ; lines.Scan(); instructions++ {
		if m := cpuDependent.FindStringSubmatch(lines.Text()); m != nil && !exact.MatchString(m[2]) {
			t.Errorf("%s: %s rounds differently on other CPUs", m[1], m[2])
		}
	}
	if err := errors.Join(lines.Err(), cmd.Wait()); err != nil {
		t.Fatalf("go build: %v", err)
	}
	if instructions < 10_000 {
		t.Fatalf("only %d lines of assembly", instructions)
	}
}
