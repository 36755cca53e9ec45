package config

import (
	"slices"
	"strings"
	"testing"
)

// A container image of pingd sets only the role, the bind address and the data directory, through
// variables. If the user adds nothing, the hints must name the missing variables, not flags. The
// table has the hints for each role.
func TestImagesNameMissingVariables(t *testing.T) {
	const secret = "hint: PINGD_SECRET=..., generated with: head -c 24 /dev/urandom | base64; or PINGD_INSECURE=true in a closed network"
	for role, wants := range map[string][]string{
		Store:    {secret},
		Monitor:  {secret},
		All:      {secret},
		Counter:  {"hint: PINGD_JOIN=store:6379, or PINGD_ROLE=counter,store", secret},
		Sentinel: {"hint: PINGD_JOIN=store:6379", secret},
		Proxy:    {"hint: PINGD_BACKEND=app:8000, or PINGD_JOIN=store:6379 for backends that register in the store", secret},
	} {
		env := []string{"PINGD_ROLE=" + role, "PINGD_BIND=0.0.0.0", "PINGD_DATA=/data"}
		problems := Load([]string{"--name=n"}, Sources{Environ: env}, nil).Problems
		if len(problems) != len(wants) {
			t.Errorf("%s: %v", role, problems)
			continue
		}
		for i, want := range wants {
			if _, hint, _ := strings.Cut(problems[i].Error(), "\n"); hint != want {
				t.Errorf("%s: %q, want %q", role, hint, want)
			}
		}
		// With these variables it must start.
		env = append(env, "PINGD_SECRET=s", "PINGD_JOIN=store:6379")
		if problems := Load([]string{"--name=n"}, Sources{Environ: env}, nil).Problems; len(problems) > 0 {
			t.Errorf("%s with these variables: %v", role, problems)
		}
	}
}

// With --data-slots, stores share a directory and take their names from their slots in it, and the
// first starts the cluster. The flag therefore needs --join, and excludes --name and --expect.
func TestDataSlotsExcludeNameAndExpect(t *testing.T) {
	for _, tc := range []struct {
		args []string
		want []string // parts of the problems
	}{
		{[]string{"--data-slots", "--join=store"}, nil},
		{[]string{"--data-slots"}, []string{"--data-slots=true: needs --join"}},
		{
			[]string{"--data-slots", "--join=store", "--expect=3", "--name=n"},
			[]string{"--name=n: is set by --data-slots", "--expect=3: is set by --data-slots"},
		},
		{[]string{"--data-slots=no", "--join=store", "--expect=3", "--name=n"}, nil},
		{[]string{"--data-slots", "--role=proxy", "--join=store"}, []string{"--data-slots: belongs to role store"}},
	} {
		problems := Load(tc.args, Sources{HostName: func() (string, error) { return "h", nil }}, nil).Problems
		if len(problems) != len(tc.want) {
			t.Errorf("%q: %v", tc.args, problems)
		}
		for _, want := range tc.want {
			if !slices.ContainsFunc(problems, func(p Problem) bool { return strings.Contains(p.Error(), want) }) {
				t.Errorf("%q: no %q in %v", tc.args, want, problems)
			}
		}
	}
}
