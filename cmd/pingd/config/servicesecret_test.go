package config

import (
	"strings"
	"testing"
)

// On a machine that runs pingd's systemd service, a subcommand logs in with the service's secret,
// but never at a server that the service does not know. Here the service joins h1, h2 and h3:7000,
// and this machine is host1. The table says whether each command line uses that secret.
func TestSubcommandsUseTheServiceSecret(t *testing.T) {
	files := map[string]string{ServiceConfig: "join = h1, h2,h3:7000\n", ServiceSecret: "the secret of the service\n", "own": "another secret\n"}
	type commands struct {
		Status struct{} `cmd:"" uses:"admin-addr,join,secret-file,config"`
	}
	for line, want := range map[string]bool{
		"status":                              true,
		"status --join=h2,h3:7000":            true,
		"status --join=host1":                 true,
		"status --join=localhost":             true,
		"status --admin-addr=h2:19999":        true,
		"status --config=" + ServiceConfig:    true,
		"status --join=h1,elsewhere":          false,
		"status --join=h1:7000":               false,
		"status --join=127.0.0.1:7000":        false,
		"status --admin-addr=elsewhere:19999": false,
		"status --secret-file=own":            false,
		"--role=store":                        false,
	} {
		loaded := Load(strings.Fields(line), fakeSources(files), &commands{})
		logins := loaded.Options.StoreLogins()
		if got := len(logins) > 0 && logins[0] == "the secret of the service"; got != want || loaded.Problems != nil {
			t.Errorf("pingd %s: uses the secret: %v; problems: %v", line, got, loaded.Problems)
		}
	}
	loaded := Load([]string{"status"}, fakeSources(files, "PINGD_ADMIN_SECRET=an operator's secret"), &commands{})
	if loaded.Options.Secret.IsSet() {
		t.Error("the secret of the service is preferred to the one that the user gave")
	}
}
