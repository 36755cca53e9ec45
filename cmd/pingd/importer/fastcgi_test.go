package importer_test

import (
	"slices"
	"testing"
)

// Sites of the usual kinds with php-fpm become a route that has both the files and the scripts.
func TestNginxWithPHP(t *testing.T) {
	for name, c := range map[string]struct {
		server  string
		missing []string
		want    string
	}{
		"front controller": {`
	root /srv/shop/public; index index.html index.php; error_page 404 /index.php;
	location / { try_files $uri $uri/ /index.php?$query_string; }
	location ~ \.php$ {
		include snippets/fastcgi-php.conf;
		fastcgi_pass unix:/run/php/php-fpm.sock;
		fastcgi_read_timeout 300;
		fastcgi_param APP_ENV "on stage";
		fastcgi_param HTTP_PROXY "";
		fastcgi_param SERVER_NAME $host;
	}
	location ~ /\.(?!well-known).* { deny all; }`, nil, `
	route = /=unix:/run/php/php-fpm.sock proto=fastcgi fastcgi-param=APP_ENV:on%20stage files=/srv/shop/public fallback=/index.php timeout-response=5m timeout-silence=5m`},
		"other locations": {`
	root /srv/blog;
	location ~* /uploads/.*\.php$ { deny all; }
	location ~ ^/sites/[^/]+/x$ { return 404; } rewrite /admin$ $scheme://$host$uri/ permanent;
	location = / { add_header X-A 1; }
	location ~ ^(.+\.php)(/.*)?$ { set $info $fastcgi_path_info; fastcgi_pass php; fastcgi_param PATH_INFO $info; include fastcgi_params; }
	location ~* \.(css|php)$ { expires 1h; }
	location = /login.php { limit_req zone=one; fastcgi_pass php; }
	location /api { proxy_pass http://api; proxy_set_header Host $host; }
	location /img/ { alias /srv/img/; }
	location /tools { root /usr/share; location ~ ^/tools/(.+\.php)$ { fastcgi_pass php; } }
	location / { if (!-e $request_filename) { rewrite ^/(.*)$ /index.php?q=$1 last; } }`, []string{"line 9"}, `
	route = /=a:9000,b:9001;weight=2 proto=fastcgi files=/srv/blog response-header=X-A:1 if-path=/
	route = /=a:9000,b:9001;weight=2 proto=fastcgi files=/srv/blog if-path=/login.php
	route = /api/ answer=403 if-path=*/uploads/*.php
	route = /api/ root=/srv/blog response-header=Cache-Control:max-age=3600 if-path=*.css
	route = /api/=a:9000,b:9001;weight=2 proto=fastcgi root=/srv/blog if-path=*.php,*.php/*
	route = /api/=api:80
	route = /img/ answer=403 if-path=*/uploads/*.php
	route = /img/ root=/srv/blog response-header=Cache-Control:max-age=3600 if-path=*.css
	route = /img/=a:9000,b:9001;weight=2 proto=fastcgi root=/srv/blog if-path=*.php,*.php/*
	route = /img/ files=/srv/img
	route = /tools/ answer=403 if-path=*/uploads/*.php
	route = /tools/ root=/srv/blog response-header=Cache-Control:max-age=3600 if-path=*.css
	route = /tools/=a:9000,b:9001;weight=2 proto=fastcgi root=/usr/share
	route = / answer=403 if-path=*/uploads/*.php
	route = / answer=404 if-path=/sites/*/x
	route = / files=/srv/blog response-header=Cache-Control:max-age=3600 if-path=*.css
	route = /=a:9000,b:9001;weight=2 proto=fastcgi files=/srv/blog fallback=/index.php?q={path}`},
		"internal scripts": {`
	root /srv/www;
	location / { try_files $uri /index.php$is_args$args; }
	location ~ ^/index\.php(/|$) { fastcgi_pass php; fastcgi_param SCRIPT_FILENAME $realpath_root$fastcgi_script_name; internal; }
	location ~ \.php$ { return 404; }`, nil, `
	route = / answer=404 if-path=/index.php/*,/index.php
	route = / answer=404 if-path=*.php
	route = /=a:9000,b:9001;weight=2 proto=fastcgi files=/srv/www fallback=/index.php`},
		"one script": {`
	root /srv/www;
	location / { try_files $uri @app; }
	location @app { rewrite ^(.*)$ /app.php/$1 last; }
	location ~ ^/(app|index)\.php(/|$) { fastcgi_pass localhost:9000; fastcgi_param SCRIPT_FILENAME /var/www$fastcgi_script_name; }
	location ~ \.php$ { return 404; }
	location /git/ { fastcgi_pass unix:/run/fcgiwrap.sock; fastcgi_param SCRIPT_FILENAME /usr/lib/git-core/git-http-backend; fastcgi_param PATH_INFO $uri; }
	location /app { proxy_pass http://unix:/run/app.sock:/; proxy_set_header Host $host; }
	location /bad { fastcgi_pass $backend; }`, []string{"line 10"}, `
	route = /=localhost:9000 proto=fastcgi fastcgi-root=/var/www files=/srv/www if-path=/app.php/*,/app.php,/index.php/*,/index.php
	route = / answer=404 if-path=*.php
	route = /=localhost:9000 proto=fastcgi fastcgi-root=/var/www files=/srv/www fallback=/app.php{path}
	route = /git/ answer=404 if-path=*.php
	route = /git/=unix:/run/fcgiwrap.sock proto=fastcgi fastcgi-script=/git-http-backend fastcgi-param=SCRIPT_FILENAME:/usr/lib/git-core/git-http-backend fastcgi-param=PATH_INFO:{path} fastcgi-root=/usr/lib/git-core
	route = /app/ answer=404 if-path=*.php
	route = /app/=unix:/run/app.sock path=/
	route = /bad/ answer=404 if-path=*.php`},
	} {
		_, got, missing := settings(t, "upstream php { server a; server b:9001 weight=2; }\nserver {"+c.server+"\n}", none)
		if !slices.Equal(missing, c.missing) {
			t.Errorf("%s: missing %v", name, missing)
		}
		compare(t, got, "\n\trole = proxy\n\tproxy-addr = 0.0.0.0:80"+c.want)
	}
}

// Who may use a location is said by its innermost block that says anything, and there by the first line that fits.
func TestNginxAllowAndDeny(t *testing.T) {
	_, got, missing := settings(t, `server {
	root /srv; deny all;
	location /open { allow all; }
	location /inner { allow 10.0.0.0/8; deny all; }
	location /first { allow all; deny all; }
}`, none)
	if missing != nil {
		t.Error(missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = /open/ root=/srv
	route = /inner/ root=/srv if-client=10.0.0.0/8
	route = /inner/ answer=403
	route = /first/ root=/srv
	route = / answer=403`)
}

func TestCaddyWithPHP(t *testing.T) {
	_, got, missing := settings(t, `:80 {
	root * /srv/www
	php_fastcgi unix//run/php/php-fpm.sock {
		env APP_ENV "on stage"
		read_timeout 5m
		root /var/www
	}
	file_server
	handle_path /old/* {
		root * /srv/old
		php_fastcgi old:9000 {
			try_files {path} =404
		}
	}
	reverse_proxy /app/* unix//run/app.sock
}`, none)
	if missing != nil {
		t.Error(missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = /old/=old:9000 proto=fastcgi files=/srv/old path=/
	route = /app/=unix:/run/app.sock
	route = /=unix:/run/php/php-fpm.sock timeout-silence=5m proto=fastcgi fastcgi-param=APP_ENV:on%20stage fastcgi-root=/var/www files=/srv/www fallback=/index.php`)
}
