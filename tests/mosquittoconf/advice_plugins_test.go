//go:build mosquitto || long

package mosquittoconf

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func pluginAdvice() []advice {
	const load, strict, wide = "plugin_load a mosquitto_acl_file.so|", "plugin_opt_acl_file acl|", "plugin_opt_acl_file wide|"
	const loadB, use = "plugin_load b mosquitto_acl_file.so|", "plugin_use a|"
	withWide := func(a advice) advice {
		a.prepare = func(r *run) { r.write("wide", []byte("pattern #")) }
		return a.and(func(r *run) { enforcesACL(r); r.expectPublish("mqtt2", ann, "secret", true) })
	}
	const unsupported = "plugin mosquitto_persist_sqlite.so|plugin_opt_sync 1|plugin mosquitto_sparkplug_aware.so"
	return []advice{
		fix(load+strict+open, "add 'plugin_use a' below each listener line that needs it", open, open+use).and(enforcesACL),
		fix(load+open+use, "plugin_opt_acl_file is missing; add it directly below this line", load, load+strict).and(enforcesACL),
		fix(load+strict+use+open, "it must follow a listener line, and a plugin_load line", use, "", open, open+use).and(enforcesACL),
		fix(strict+load+open+use, "it must follow a plugin line in the same file", strict, "", load, load+strict).and(enforcesACL),
		withWide(fix(load+open+use+strict+second+use+wide,
			"load the plugin once for each file, with a name and a plugin_use line of its own",
			use+strict, use, use+wide, "plugin_use b", load, load+strict+loadB+wide)),
		withWide(fix(load+strict+load+wide+open+use+second, "choose another name, and add a plugin_use line with it",
			load+wide, loadB+wide, second, second+"plugin_use b")),
		{
			conf: "acl_file wide|" + load + strict + open + use, says: "merge the files", edit: []string{"acl_file wide|", ""},
			follow: func(r *run, _ string) { r.write("acl", []byte("topic write more\n"+r.read("acl"))) },
			then:   func(r *run) { enforcesACL(r); r.expectPublish("mqtt", persona{}, "more", true) },
		},
		replace(open, unsupported, "remove it, or move it directly below the plugin that it is meant for", "persistence true"),
		replace(first, "plugin other.so", "see docs/guides/authentication.md", "password_file passwd").and(admits("mqtt", withPassword...)),
		{
			conf: first + "plugin mosquitto_dynamic_security.so|plugin_opt_config_file my users/dynsec.json", prepare: writeDynamicSecurity,
			says: "and replace the plugin's lines with",
			follow: func(r *run, output string) {
				r.shell(r.find(`(rocketmqtt import .*), and replace`, output))
				r.writeConf(r.expand(first) + r.find(`'(password_file .*?)'`, output) + "|" + r.find(`'(acl_file .*?)'`, output))
			},
			then: func(r *run) { r.expectAdmitted("mqtt", "ann"); enforcesACL(r) },
		},
	}
}

// hashOfAnn returns the salt and the hash of ann's password after 1,000 iterations, in base64.
func hashOfAnn(r *run) (salt, hash string) {
	const plainSalt = "twelve bytes"
	key, err := pbkdf2.Key(sha512.New, ann.password, []byte(plainSalt), 1000, sha512.Size)
	testutil.Must(r.t, err)
	return base64.StdEncoding.EncodeToString([]byte(plainSalt)), base64.StdEncoding.EncodeToString(key)
}

func writeDynamicSecurity(r *run) {
	salt, hash := hashOfAnn(r)
	r.write("my users/dynsec.json", fmt.Appendf(nil, `{"defaultACLAccess": {"publishClientSend": false},
		"clients": [{"username": "ann", "password": %q, "salt": %q, "iterations": 1000, "roles": [{"rolename": "writer"}]}],
		"roles": [{"rolename": "writer", "acls": [{"acltype": "publishClientSend", "topic": "news", "allow": true}]}]}`, hash, salt))
}

func goAuthAdvice() []advice {
	const (
		plugin = "auth_plugin /usr/share/mosquitto/go-auth.so|"
		files  = "auth_opt_files_password_path pw|auth_opt_files_acl_path acl|"
		server = "auth_opt_http_host 127.0.0.1|auth_opt_http_port ${backend}|auth_opt_http_getuser_uri /user|" +
			"auth_opt_http_superuser_uri /superuser|auth_opt_http_aclcheck_uri /acl|"
		backend = plugin + "auth_opt_backends http|" + server
	)
	eve := persona{user: "eve", password: "eve-secret"} // the stranger, whom only the server knows
	row := func(conf, says string, admitted ...string) advice {
		return advice{conf: conf, says: says, prepare: writeGoAuthPasswords, follow: replaceGoAuth, then: func(r *run) {
			r.expectAdmitted("mqtt", admitted...)
			if !slices.Contains(admitted, "stranger") {
				enforcesACL(r)
				return
			}
			r.expectPublish("mqtt", eve, "news", true)
			r.expectPublish("mqtt", eve, "secret", false)
			r.expectPublish("mqtt", persona{user: "root", password: "root-secret"}, "secret", true)
		}}
	}
	local := row(plugin+"auth_opt_backends files|"+files, "add 'allow_anonymous false'", "ann")
	local.args = []string{"-p", "${mqtt}"}
	return []advice{
		row(plugin+"auth_opt_backends files|"+files+first, "add 'password_file pw' in its place, and add 'acl_file acl'", "ann"),
		local,
		goAuthACLAdvice(plugin + "auth_opt_backends files|" + files + first),
		replace(first, plugin+"auth_opt_backends files|auth_opt_files_acl_path missing", "repeat each pattern deny below every user line",
			"password_file passwd"),
		row(backend+first, "--set httpPreset=go-auth", "stranger"),
		row(backend+open, "change true to false at mosquitto.conf:9, because the plugin refuses anonymous clients", "stranger"),
		row(backend+"auth_opt_http_params_mode form|auth_opt_http_response_mode text|"+first, "httpLoginAnswer=text", "stranger"),
		row(backend+first+"password_file passwd", "login=file,http", slices.Concat(withPassword, []string{"stranger"})...),
		// as in Home Assistant's add-on
		row(plugin+"auth_opt_backends files,http|"+files+server+first+second, "add 'password_file pw' in its place, and start", "ann",
			"stranger"),
		replace(first, plugin+"auth_opt_backends mysql", "choose a method from docs/guides/authentication.md", "password_file passwd"),
		replace(open, plugin+"mount_point a/", "correct the other errors to see what replaces this one", ""),
	}
}

// goAuthACLAdvice has an ACL file that would deny less, and grant less, in mosquitto's terms.
func goAuthACLAdvice(conf string) advice {
	const acl = "topic deny secret\ntopic write news\npattern deny %u/role\nuser ann\ntopic write secret/#\ntopic write ann/#\n"
	return advice{
		conf: conf, says: "because the plugin lets any deny win",
		prepare: func(r *run) { writeGoAuthPasswords(r); r.write("acl", []byte(acl)) },
		follow: func(r *run, output string) {
			replaceGoAuth(r, output)
			lines := strings.Split(acl, "\n")
			for at := range strings.SplitSeq(r.find(`change topic to pattern at (.*?), because`, output), ", ") {
				number, err := strconv.Atoi(strings.TrimPrefix(at, "acl:"))
				testutil.Must(r.t, err)
				lines[number-1] = strings.Replace(lines[number-1], "topic", "pattern", 1)
			}
			for _, denial := range regexp.MustCompile(`"(topic deny .*?)"`).FindAllStringSubmatch(output, -1) {
				lines = append(lines, strings.ReplaceAll(denial[1], "%u", "ann"))
			}
			r.write("acl", []byte(strings.Join(lines, "\n")))
		},
		then: func(r *run) {
			enforcesACL(r)
			r.expectPublish("mqtt", ann, "ann/state", true)
			r.expectPublish("mqtt", ann, "ann/role", false)
		},
	}
}

func writeGoAuthPasswords(r *run) {
	salt, hash := hashOfAnn(r)
	r.write("pw", []byte("ann:PBKDF2$sha512$1000$"+salt+"$"+hash+"\n"))
}

// replaceGoAuth takes the steps that the message lists.
func replaceGoAuth(r *run, output string) {
	conf := regexp.MustCompile(`(?m)^(auth_|user ).*`).ReplaceAllString(r.read("mosquitto.conf"), "")
	for _, line := range regexp.MustCompile(`add '(.*?)'`).FindAllStringSubmatch(output, -1) {
		conf += line[1] + "|"
	}
	if strings.Contains(output, "change true to false") {
		conf = strings.Replace(conf, "allow_anonymous true", "allow_anonymous false", 1)
	}
	r.writeConf(conf)
	if strings.Contains(output, "start the broker with") {
		r.addFlags(r.find(`start the broker with (.*) \(see`, output))
	}
}

// startGoAuthBackend starts a server for mosquitto-go-auth, and returns its port. It knows eve, who
// may publish to news, and the superuser root. It answers a form in text mode, and JSON in status
// mode.
func (r *run) startGoAuthBackend() (port string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var q struct{ Username, Password, Topic string }
		isJSON := request.Header.Get("Content-Type") == "application/json"
		if isJSON {
			_ = json.NewDecoder(request.Body).Decode(&q) // an invalid request is denied
		} else {
			q.Username, q.Password, q.Topic = request.FormValue("username"), request.FormValue("password"), request.FormValue("topic")
		}
		allowed := map[string]bool{
			"/user":      (q.Username == "eve" || q.Username == "root") && q.Password == q.Username+"-secret",
			"/superuser": q.Username == "root",
			"/acl":       q.Topic == "news",
		}[request.URL.Path]
		switch {
		case !isJSON:
			_, _ = fmt.Fprint(w, map[bool]string{true: "ok", false: "no"}[allowed])
		case allowed:
			_, _ = fmt.Fprint(w, "welcome")
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	r.t.Cleanup(server.Close)
	return server.URL[strings.LastIndexByte(server.URL, ':')+1:]
}
