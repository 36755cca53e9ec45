//go:build e2e

package importer_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// comparedSites have PORT for the port, DIR for a directory with files and ONE for a server. They use
// only what Caddy 2.6 has, the version in Debian 12.
const comparedSites = `
http://a.example.org:PORT,
http://b.example.org:PORT {
	bind 127.0.0.1
	root * DIR
	file_server browse
}
http://c.example.org:PORT {
	bind 127.0.0.1
	root * DIR
	try_files {path} {path}/ /home/index.html
	file_server browse
}
http://d.example.org:PORT {
	bind 127.0.0.1
	@old path_regexp old ^\/old\/(\w+)\/$
	redir @old /new/{re.old.1}
	@one path_regexp one ^/one-([a-z]+?)(?:\.git)?$
	redir @one /?p={re.one.1} permanent
	@up path_regexp up ^(\/.*\/)up\/$
	redir @up {http.regexp.up.1}
	@away path_regexp away ^/away/(.*)$
	redir @away https://a.example.org/{re.away.1} 308
	handle /docs/* {
		reverse_proxy ONE
	}
	reverse_proxy ONE
}
http://e.example.org:PORT {
	bind 127.0.0.1
	@robot header_regexp robot User-Agent (bot|crawler)/[12]
	redir @robot /robots
	@own header_regexp X-Own ^yes$
	@spider header_regexp User-Agent (?i)spider[0-9]+$
	redir @spider /spiders
	redir @own /own
	reverse_proxy ONE
}
`

// comparedPaths are requests to the sites, as comparedRequests.
var comparedPaths = strings.Split(strings.TrimSpace(`
GET a.example.org/
GET b.example.org/sub/
GET a.example.org/sub
GET a.example.org/home/
GET a.example.org/none
GET c.example.org/sub/
GET c.example.org/none
GET d.example.org/old/x/?y=1
GET d.example.org/old/x/y
GET d.example.org/one-shop.git?y=1
GET d.example.org/a/b/up/
GET d.example.org/docs/up/
GET d.example.org/docs/b/up/?c
GET d.example.org/docs/x
GET d.example.org/away/x/y?z=1
GET d.example.org/up/
GET e.example.org/ User-Agent:a-crawler/2.0
GET e.example.org/ User-Agent:a-Crawler/2.0
GET e.example.org/ X-Own:yes
GET e.example.org/ User-Agent:A-Spider77
GET e.example.org/ User-Agent:A-Spider
GET e.example.org/ X-Own:yes!
`), "\n")

// listed is a link in the page for a directory.
var listed = regexp.MustCompile(`href="(\./[^"?]*)"`)

// TestLikeCaddy: with the settings that its configuration becomes, pingd answers like Caddy. Of pages for directories
// the links count.
func TestLikeCaddy(t *testing.T) {
	program := testkit.Need(t, "caddy", "caddy")
	lab, dir := procs.ForTest(t), t.TempDir()
	binary, err := procs.Build(t.Context(), dir, "cmd/pingd")
	if err != nil {
		t.Fatal(err)
	}
	www := filepath.Join(dir, "www")
	for name, text := range map[string]string{"a b&c.txt": "text", "sub/one": "1", "home/index.html": "home"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(www, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(www, name), text)
	}
	first, one := testkit.Ports(t, 3), echo(t, "one")
	text := func(port int) string {
		return strings.NewReplacer("PORT", fmt.Sprint(port), "DIR", www, "ONE", one).Replace(comparedSites)
	}
	r, err := importer.File(text(first+1), importer.Surroundings{Include: func(string) map[string]string { return nil }, Env: func(string) string { return "" }})
	if err != nil || len(r.Missing) > 0 {
		t.Fatalf("%v, missing %v", err, r.Missing)
	}
	var conf strings.Builder
	if err := r.Write(&conf); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "Caddyfile"), "{\n\tadmin off\n\tauto_https off\n}\n"+text(first))
	write(t, filepath.Join(dir, "pingd.conf"), conf.String())
	for i, spec := range []procs.Spec{
		{Name: "caddy", Path: program, Args: []string{"run", "--adapter=caddyfile", "--config=" + filepath.Join(dir, "Caddyfile")}, Env: []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir, "XDG_DATA_HOME=" + dir}},
		{Name: "pingd", Path: binary, Args: []string{"--config=" + filepath.Join(dir, "pingd.conf"), fmt.Sprintf("--admin-addr=127.0.0.1:%d", first+2), "--data=" + dir}},
	} {
		p, err := lab.Start(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.WaitReady(testkit.Context(t), func(ctx context.Context) error { return procs.Listens(fmt.Sprintf("127.0.0.1:%d", first+i))(ctx) }); err != nil {
			t.Fatal(err)
		}
	}
	for _, request := range comparedPaths {
		var got [2]string
		for i := range got {
			got[i] = answer(t, request, fmt.Sprint(first+i), "")
			if links := listed.FindAllStringSubmatch(got[i], -1); links != nil {
				got[i] = fmt.Sprint(links)
			}
		}
		if got[0] != got[1] {
			t.Errorf("%s\nCaddy %s\npingd %s", request, got[0], got[1])
		}
	}
	if t.Failed() {
		t.Log(conf.String())
	}
}
