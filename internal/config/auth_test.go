package config

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	hashedAlice = "alice:$7$101$AAECAwQFBgcICQoL$IpgH3VQ91wmfiqnHyCcv5LkCSTVCZJR4RN98JP+Z86mYpyKLciwvQFATmKYSP1f5GH3TSr/yHeGj1Fz1SoMhag==\n"
	goodSecret  = "0123456789abcdef0123456789abcdef\n"
)

// Configuring any authentication method makes authentication mandatory and binds to all interfaces.
func TestAuthMethods(t *testing.T) {
	conf := confDir(t, ServiceConf, "", "passwords", hashedAlice, "secret", goodSecret)
	signature := []string{"username=u", "secretKey=k"}
	for name, tt := range map[string]struct {
		set  []string
		want string
	}{
		"password file":      {[]string{"passwordFile=passwords"}, "file,users"},
		"file and signature": {append(signature, "passwordFile=passwords"), "file,users,signature"},
		"explicit order":     {append(signature, "passwordFile=passwords", "login=signature,FILE"), "signature,file"},
		"tokens":             {[]string{"jwtSecretFile=secret"}, "jwt"},
		"HTTP server":        {[]string{"httpLoginUrl=http://h/x"}, "http"},
		"one of two":         {append(signature, "passwordFile=passwords", "login=file"), "file"},
	} {
		c, _ := mustLoad(t, Options{ConfDir: conf, Set: tt.set})
		if strings.Join(c.Auth.Methods, ",") != tt.want || !c.HasAuthMethod() || c.Auth.AllowAnonymous ||
			!slices.Equal(c.Listeners.BindAddress, []string{"*"}) || !slices.Equal(c.Listeners.AllowedOrigins, []string{"*"}) {
			t.Errorf("%s: %v, %+v", name, c.Auth.Methods, c)
		}
	}
	c, _ := mustLoad(t, Options{ConfDir: conf, Set: []string{"login=file,anonymous", "passwordFile=passwords"}})
	if !c.Auth.AllowAnonymous || c.Auth.LoopbackOnly || !c.HasAuthMethod() {
		t.Errorf("anonymous combined with another method: %+v", c)
	}
}

// The broker refuses to start if the intended authentication would not be in effect.
func TestInvalidAuthConfig(t *testing.T) {
	conf := confDir(t, ServiceConf, "", "passwords", hashedAlice, "secret", goodSecret)
	for want, set := range map[string][]string{
		`unknown key "paswordFile"; did you mean passwordFile?`:        {"paswordFile=passwords"},
		`unknown key "jwtKeysUrls"; did you mean jwtKeysUrl?`:          {"jwtKeysUrls=x"},
		`unknown key "logins"; did you mean login?`:                    {"logins=certificate", "allowAnonymous=true"},
		"login (--set) lists file: set passwordFile":                   {"login=file"},
		"lists jwt: set jwtSecretFile or jwtKeyFile or jwtKeysUrl":     {"login=jwt"},
		"previousSecretKey (--set) is set, but secretKey is not":       {"previousSecretKey=k"},
		"lists signature: set username and secretKey":                  {"login=signature"},
		"certificate authentication requires TLS: set enableTlsServer": {"login=certificate"},
		"passwordFile (--set) is set, but login (--set) accepts":       {"login=anonymous", "passwordFile=passwords"},
		"is false: remove one of them": {
			"login=file,anonymous", "passwordFile=passwords", "allowAnonymous=false",
		},
		`login="file,plugin": "plugin": want a comma-separated list of file, users`: {"login=file,plugin"},
		`"file": want a comma-separated list of file, users`:                        {"login=file,file"},
		"${username} is the token itself": {
			"jwtSecretFile=secret", "jwtIn=username", "jwtClaims=sub=${username}",
		},
		`"device=${x}": want comma-separated name=value`:         {"jwtSecretFile=secret", "jwtClaims=device=${x}"},
		`httpLoginUrl="ftp://h/********": want http://host/path`: {"httpLoginUrl=ftp://h/?key=s3cret"},
		"Microsoft Entra ID signs tokens for all its customers": {
			"jwtKeysUrl=https://login.microsoftonline.com/t1/discovery/v2.0/keys", "jwtClaims=iss=x",
		},
		"add the line jwtClaims=aud=${clientid},aud=YOUR-AUDIENCE,iss=": {
			"jwtKeysUrl=https://www.googleapis.com/oauth2/v3/certs", "jwtClaims=aud=${clientid}",
		},
		"add the line jwtClaims=aud=YOUR-AUDIENCE,iss=YOUR-ISSUER-URL": {"jwtKeysUrl=https://id.example/keys"},
		"add the line jwtClaims=iss=i,serial=${clientid},aud=YOUR-AUDIENCE": {
			"jwtKeysUrl=https://id.example/keys", "jwtClaims=iss=i,serial=${clientid}",
		},
		"gitlab.com signs tokens for all":       {"jwtKeysUrl=https://gitlab.com/oauth/discovery/keys", "jwtClaims=client_id=a"},
		"use --set httpPreset=go-auth":          {"httpAclUrl=https://h/", `httpAclBody={"topic":"${topic}","acc":${access}}`},
		"httpLoginAnswer (--set) has no effect": {"httpLoginUrl=https://h/", "httpPreset=emqx5", "httpLoginAnswer=status"},
		"Google (and Firebase) signs": {
			"jwtKeysUrl=https://www.googleapis.com/service_accounts/v1/jwk/securetoken@system.gserviceaccount.com",
		},
		"set httpVhostUrl to RabbitMQ's vhost_path, or to off":    {"httpPreset=rabbitmq", "httpLoginUrl=http://h/login"},
		"httpResourceUrl (--set) requires httpPreset=rabbitmq":    {"httpAclUrl=http://h/x", "httpResourceUrl=http://h/y"},
		"only applies to clients that httpLoginUrl authenticates": {"httpSuperuserUrl=http://h/x"},
		"did you mean httpPreset?":                                {"httpPresets=emqx4"},
		"did you mean bindClientId?":                              {"bindClientIds=equal"},
		"set proxyProtocolTrustedIPs to the load balancers":       {"login=certificate", "proxyProtocolCertificates=true"},
		`httpLoginUrl="********"`:                                 {"httpLoginUrl=http://u:s3cret@h/x"},
		`jwtKeysUrl="********"`:                                   {"jwtKeysUrl=http://u:s3cret?x@h/x"},
		"--set secretKey********: want key=value":                 {"secretKey:s3cret"},
		"--set ********: want key=value":                          {"s3cret"},
	} {
		_, r, err := Load(Options{ConfDir: conf, Set: set})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v, %q; want %q", set, err, r.Warnings, want)
		}
	}
}

func TestAuthWarnings(t *testing.T) {
	conf := confDir(t, ServiceConf, "", "empty", "# nobody\n")
	for want, set := range map[string][]string{
		"secretKey (--set) have no effect because login": {"login=file", "passwordFile=empty", "username=u", "secretKey=k"},
		"can read passwords":                             {"httpLoginUrl=http://login.example/x"},
		"substitute their own keys":                      {"jwtKeysUrl=http://login.example/x", "jwtClaims=client_id=a"},
		"does not check iss":                             {"jwtKeysUrl=https://login.microsoftonline.com/keys", "jwtClaims=aud=mqtt"},
		"header 1 has an unsupported placeholder":        {"httpLoginUrl=https://h/", "httpLoginHeaders=Zone: ${zone}"},
	} {
		_, r := mustLoad(t, Options{ConfDir: conf, Set: set})
		if !slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.Contains(w, want) }) {
			t.Errorf("%q: %q; want %q", set, r.Warnings, want)
		}
	}
}

// Headers and URL queries may contain secrets, so the report masks them.
func TestSecretsAreHidden(t *testing.T) {
	var out strings.Builder
	_, r := mustLoad(t, Options{
		Set: []string{"httpLoginUrl=http://h/x?key=s3cret", "httpLoginHeaders=Authorization: s3cret", "otlpEndpoint=http://h?key=s3cret"},
	})
	if err := r.Write(&out); err != nil || strings.Contains(out.String(), "s3cret") || !strings.Contains(out.String(),
		"= http://h/********") {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestRabbitMQPathsAreDerived(t *testing.T) {
	c, r := mustLoad(t, Options{
		Set: []string{"httpPreset=rabbitmq", "httpLoginUrl=https://h/auth/user?k=1", "httpAclUrl=https://h/auth/topic"},
	})
	if c.HTTP.VhostURL != "https://h/auth/vhost?k=1" || c.HTTP.ResourceURL != "https://h/auth/resource" || len(r.Warnings) != 0 {
		t.Errorf("%+v, %q", c.HTTP, r.Warnings)
	}
}

func TestReview(t *testing.T) {
	conf := confDir(t, ServiceConf, "", "passwords", hashedAlice, "acl", "")
	for _, tt := range []struct {
		set          []string
		text, remedy string
	}{
		{nil, "mqttPort 1883 is reachable from this machine only, without authentication", ""},
		{[]string{"allowedOrigins=*"}, "by any web page", "allowedOrigins"},
		{
			[]string{"bindAddress=*", "allowAnonymous=true"},
			"mqttWsPort 8888 is reachable from the network (all interfaces), without authentication", "set passwordFile",
		},
		{[]string{"passwordFile=passwords"}, "with authentication by file, users, without TLS", "mqttPort=off"},
		{[]string{"passwordFile=passwords"}, "every client may publish to and read every topic", "set aclFile"},
		{[]string{"passwordFile=passwords", "aclFile=acl"}, "a user can take another user's client ID", "bindClientId=equal"},
		{[]string{"passwordFile=passwords", "aclFile=acl-without-ids", "isolateUsers=false"}, "offline session, but gains no topics", ""},
		{[]string{"passwordFile=passwords", "httpAclUrl=http://localhost/"}, "permissions that depend on it", "bindClientId=equal"},
		{
			[]string{"passwordFile=passwords", "consolePort=9091"},
			"consolePort 9091 is reachable from this machine only, without",
			"set consolePassword",
		},
		{[]string{"passwordFile=passwords"}, "client ID while it has no session, but gains no topics", ""},
		{[]string{"passwordFile=passwords", "aclFile=acl"}, "no session, and access", "bindClientId=equal"},
		{[]string{"jwtSecretFile=s"}, "while it has no session, and gain", "bindClientId=equal"},
		{[]string{"consolePassword=long enough", "consoleAddress=*"}, "consolePort 9091 is reachable from the network", "TLS"},
		{[]string{"forwardedForTrustedIPs=0.0.0.0/0"}, "trusts every address", "only your load balancers"},
		{[]string{"NAMESRV_ADDR=h:9876"}, "RocketMQ is used without credentials", "rocketmqAccessKey"},
	} {
		c, _ := mustLoad(t, Options{ConfDir: conf, Set: tt.set})
		review := c.Review(func(file string) bool { return filepath.Base(file) == "acl" })
		i := slices.IndexFunc(review, func(e Exposure) bool { return strings.Contains(e.Text, tt.text) })
		if i < 0 || !strings.Contains(review[i].Remedy, tt.remedy) || (review[i].Remedy == "") != (tt.remedy == "") {
			t.Errorf("%q: %q; want %q", tt.set, review, tt.text)
		}
	}
}

// A signature proves its client ID, so only a listener with another method makes %c unsafe.
func TestReviewTrustsTheClientIDOfASignature(t *testing.T) {
	conf := confDir(t, ServiceConf, "username=u\nsecretKey=k\n", "passwords", hashedAlice, "acl", "")
	const fleet = "listener.fleet.port=1884 listener.fleet.login=signature listener.fleet.aclFile=acl "
	for set, warns := range map[string]bool{
		"aclFile=acl":                        false,
		"aclFile=acl passwordFile=passwords": true,
		fleet + "passwordFile=passwords":     false,
	} {
		c, _ := mustLoad(t, Options{ConfDir: conf, Set: strings.Fields(set)})
		review := c.Review(func(file string) bool { return file != "" })
		if slices.ContainsFunc(review, func(e Exposure) bool { return strings.Contains(e.Text, "%c") }) != warns {
			t.Errorf("%s: %q", set, review)
		}
	}
}
