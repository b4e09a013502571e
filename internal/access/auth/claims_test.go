package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

// The claims have the shapes that each provider documents.
func TestProviderClaims(t *testing.T) {
	const (
		keycloak = `"sub":"f3","typ":"Bearer","aud":["mqtt","account"],"scope":"openid mqtt:connect","email_verified":true,` +
			`"realm_access":{"roles":["device"]},"resource_access":{"mqtt.example":{"roles":["pump"]}},"preferred_username":"alice"`
		entra    = `"sub":"x","aud":"api://mqtt","scp":"read write","roles":["Device"],"tid":"t1","name":"a b"`
		google   = `"sub":"110169484474386276334","aud":"1.apps.googleusercontent.com","iss":"https://accounts.google.com","hd":"example.com"`
		firebase = `"sub":"u1","aud":"project","firebase":{"sign_in_provider":"anonymous"},"https://example.com/plant":7`
	)
	secret := []byte("0123456789abcdef0123456789abcdef")
	for _, tt := range []struct{ claims, userClaim, required, wantUser string }{
		{keycloak, "preferred_username", "aud=mqtt", "alice"},
		{keycloak, "sub", "scope=mqtt:connect", "f3"},
		{keycloak, "sub", "scope=mqtt", ""},
		{keycloak, "sub", "email_verified=true", "f3"},
		{keycloak, "sub", "email_verified=false", ""},
		{keycloak, "sub", "realm_access.roles=device", "f3"},
		{keycloak, "sub", "realm_access.roles=admin", ""},
		{keycloak, "sub", "realm_access=device", ""},
		{keycloak, "sub", "resource_access.mqtt.example.roles=pump", "f3"},
		{entra, "sub", "scp=write", "x"},
		{entra, "sub", "roles=Device", "x"},
		{entra, "sub", "name=a", ""}, // only scopes are split
		{google, "sub", "hd=example.com", "110169484474386276334"},
		{google, "sub", "aud=2.apps.googleusercontent.com", ""},
		{firebase, "sub", "firebase.sign_in_provider=password", ""},
		{firebase, "firebase.sign_in_provider", "https://example.com/plant=7", "anonymous"},
		// too large for a float64 to represent exactly
		{`"sub":9007199254740993`, "sub", "sub=9007199254740993", "9007199254740993"},
		{`"sub":9007199254740993`, "sub", "sub=9007199254740992", ""},
	} {
		claims := jwt.MapClaims{"exp": in(time.Hour)}
		d := json.NewDecoder(strings.NewReader("{" + tt.claims + "}"))
		d.UseNumber()
		if err := d.Decode(&claims); err != nil {
			t.Fatal(err)
		}
		name, value, _ := strings.Cut(tt.required, "=")
		login := &Token{Sources: []KeySource{NewKeyFile(SecretKey(secret))}, UserClaim: tt.userClaim, Claims: []Claim{{name, value}}}
		if audience, _ := claims.GetAudience(); audience != nil {
			login.Claims = append(login.Claims, Claim{"aud", audience[0]})
		}
		who, result := login.Authenticate(&Request{Password: []byte(sign(t, jwt.SigningMethodHS256, secret, claims, nil))})
		if who.Principal != tt.wantUser || (result == Allowed) != (tt.wantUser != "") {
			t.Errorf("%s: %v, %+v", tt.required, result, who)
		}
	}
}

func TestKeyIssuer(t *testing.T) {
	const v2 = "https://login.microsoftonline.com/"
	for _, tt := range []struct {
		key, issuer, tenant string
		ok                  bool
	}{
		{"", "anything", "", true},
		{v2 + "{tenantid}/v2.0", v2 + "t1/v2.0", "t1", true},
		{v2 + "{tenantid}/v2.0", v2 + "t1/v2.0", "t2", false},
		{v2 + "t1/v2.0", "https://sts.windows.net/t1/", "t1", true},
		{v2 + "consumers/v2.0", v2 + "t1/v2.0", "t1", false},
		{v2 + "consumers/v2.0", "https://sts.windows.net/t1/", "t1", false},
		{v2 + "t1/v2.0", "https://sts.windows.net//", "", false},
	} {
		if err := checkKeyIssuer(&key{issuer: tt.key}, jwt.MapClaims{"iss": tt.issuer, "tid": tt.tenant}); (err == nil) != tt.ok {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}

func TestCertificateBoundToken(t *testing.T) {
	ca := certtest.Root(t, "plant")
	own := ca.Issue("device")
	other := ca.Issue("device", func(c *certtest.Cert) { c.Key = own.Key })
	sum := sha256.Sum256(own.Raw)
	claims := jwt.MapClaims{"cnf": map[string]any{"x5t#S256": base64.RawURLEncoding.EncodeToString(sum[:])}}
	if checkConfirmation(verifiedBy(ca, own), claims) != nil || checkConfirmation(verifiedBy(ca, other), claims) == nil {
		t.Error("the token is not bound to its certificate")
	}

	claims["cnf"].(map[string]any)["jkt"] = "x"
	for _, cnf := range []any{claims["cnf"], map[string]any{"jkt": "x"}, "x"} {
		err := checkConfirmation(verifiedBy(ca, own), jwt.MapClaims{"cnf": cnf})
		if err == nil || !strings.Contains(err.Error(), "supported") {
			t.Errorf("a proof that cannot be checked, %v: %v", cnf, err)
		}
	}
}

// A client must not be able to satisfy a claim by leaving out its user name or client ID.
func TestClaimPlaceholders(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	for _, tt := range []struct {
		required, claim, id, login string
		want                       Result
	}{
		{"${username}/${clientid}", "ann/c1", "c1", "ann", Allowed},
		{"${username}/${clientid}", "ann/c1", "c1", "bob", BadToken},
		{"${username}", "ann", "", "ann", Allowed},
		{"${clientid}", "c1", "c1", "", Allowed},
		{"${username}", "", "c1", "", BadToken},
		{"${clientid}", "", "", "ann", BadToken},
		{"fleet${username}", "fleet", "c1", "", BadToken},
	} {
		login := &Token{Sources: []KeySource{NewKeyFile(SecretKey(secret))}, UserClaim: "sub", Claims: []Claim{{"device", tt.required}}}
		r := request(tt.id, tt.login)
		claims := jwt.MapClaims{"sub": "x", "exp": in(time.Hour), "device": tt.claim}
		r.Password = []byte(sign(t, jwt.SigningMethodHS256, secret, claims, nil))
		if who, got := login.Authenticate(r); got != tt.want {
			t.Errorf("%+v: %v, %v", tt, got, who.Err)
		}
	}
}

func TestLooksLikeToken(t *testing.T) {
	for s, want := range map[string]bool{
		"eyJhbGciOiJIUzI1NiJ9.e30.c2ln": true, "Bearer eyJhbGciOiJIUzI1NiJ9.e30.": true, "pump.plant.example": false, "HarveyJones": false,
	} {
		if LooksLikeToken(s) != want {
			t.Errorf("%s: want %t", s, want)
		}
	}
}

// A common name must not widen a rule, nor make a deny rule miss its topics.
func TestCommonNameInRulesIsOneLiteralLevel(t *testing.T) {
	fields := decode(t, `{"acl":{"all":["plant/${cert_common_name}"]}}`)
	for _, name := range []string{"", "#", "+", "a/b", "%c", "$SYS"} {
		if rules, err := ParseRules(fields, &Request{ProxyCommonName: name}, "w"); err == nil {
			t.Errorf("%q: %+v", name, rules)
		}
	}
}

func TestBinding(t *testing.T) {
	for _, tt := range []struct {
		binding Binding
		// if id is empty, the server assigns one; if want is empty, the client must be refused
		user, id, want string
	}{
		{BindOff, "pump-7", "pump-8", "pump-8"},
		{"", "pump-7", "pump-8", "pump-8"},
		{BindEqual, "pump-7", "pump-7", "pump-7"},
		{BindEqual, "pump-7", "pump-8", ""},
		{BindEqual, "pump-7", "", "pump-7"},
		{BindReplace, "pump-7", "pump-8", "pump-7"},
		{BindPrefix, "pump-7", "pump-7", "pump-7"},
		{BindPrefix, "pump-7", "pump-7:ota", "pump-7:ota"},
		{BindPrefix, "pump-7", "pump-70", ""},
		{BindPrefix, "pump-7", "", "pump-7:auto"},
		{BindPrefix, "a", "a:b:1", ""},
		{BindPrefix, "a:b", "a:b:1", "a:b:1"},
		{BindPrefix, "a:b", "a:b", ""}, // this ID belongs to the user "a"
		{BindReplace, "", "pump-7", ""},
		{BindEqual, "", "", "auto"},
	} {
		id, assigned := tt.id, tt.id == ""
		if assigned {
			id = "auto"
		}
		if got, err := tt.binding.ClientID(&Identity{Principal: tt.user}, id, assigned); got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("%+v: %q, %v", tt, got, err)
		}
	}
	who, _ := (&Signature{Username: "fleet", Keys: NewSignatureKeys("k")}).Authenticate(request("pump-7", "fleet:"+Password("k", "pump-7")))
	if got, err := BindEqual.ClientID(&who, "pump-7", false); got != "pump-7" {
		t.Errorf("a signature is specific to its client ID, so the binding must accept it: %v", err)
	}
}

func TestBlankCredentialsAreAnonymous(t *testing.T) {
	if _, result := (&Anonymous{OnlyWithoutCredentials: true}).Authenticate(
		&Request{HasUsername: true, HasPassword: true}); result != Allowed {
		t.Error(result)
	}
}

// Any input that parses yields only rules that package acl can enforce.
func FuzzParseRules(f *testing.F) {
	f.Add(`{"acl":[{"permission":"deny","action":"all","topics":["${clientid}/#","eq a/#"],"qos":[0,1,2]}]}`, "pump")
	f.Add(`{"is_superuser":"0","acl":{"pub":["${cert_common_name}/%u"],"all":null}}`, "a/#")
	f.Fuzz(func(t *testing.T, text, commonName string) {
		var fields map[string]any
		if json.Unmarshal([]byte(text), &fields) != nil {
			return
		}
		rules, err := ParseRules(fields, &Request{ProxyCommonName: commonName}, "w")
		if (err != nil && rules != nil) || len(rules) > maxRules+1 {
			t.Fatalf("%d rules, %v", len(rules), err)
		}
		for _, r := range rules {
			if (r.All && r.Allow && !isTrue(fields["is_superuser"])) || (!r.All && !r.Exact && acl.CheckFilter(r.Filter) != nil) {
				t.Fatalf("%+v", r)
			}
		}
		(*acl.Rules)(nil).For("c", "u", rules).MaySubscribe("a/#")
	})
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`))
	f.Add([]byte(
		`{"keys":[{"kty":"EC","crv":"P-256","x":"AA","y":"AA"},{"kty":"RSA","n":"AA","e":"AQAB"},{"kty":"OKP","crv":"Ed25519","x":"AA"}]}`))
	f.Fuzz(func(t *testing.T, set []byte) {
		keys, err := ParseKeys(set)
		if err != nil {
			return
		}
		login := &Token{Sources: []KeySource{NewKeyFile(keys)}, UserClaim: "sub"}
		for _, k := range keys.all {
			b64 := base64.RawURLEncoding.EncodeToString
			token := b64([]byte(`{"alg":"`+k.methods[0]+`"}`)) + "." + b64([]byte(`{}`)) + "." + b64(make([]byte, 64))
			if _, result := login.Authenticate(&Request{Password: []byte(token)}); result == Allowed {
				t.Fatal("a token without claims was accepted")
			}
		}
	})
}

func TestTokenMustBeMeantForThisBroker(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	for _, tt := range []struct {
		audience any
		required string
		want     Result
	}{
		{nil, "", Allowed},
		{"wiki", "", BadToken},
		{[]string{"wiki", "mqtt"}, "iss=plant", BadToken},
		{"", "", BadToken},
		{"wiki", "aud=${clientid}", BadToken}, // the client chooses its ID
		{"mqtt/wiki", "aud=mqtt/${clientid}", Allowed},
		{[]string{"wiki", "mqtt"}, "aud=mqtt", Allowed},
	} {
		claims := jwt.MapClaims{"sub": "bob", "iss": "plant", "aud": tt.audience, "exp": in(time.Hour)}
		login := &Token{Sources: []KeySource{NewKeyFile(SecretKey(secret))}, UserClaim: "sub"}
		login.Claims = ParseClaims(strings.Fields(tt.required))
		token := sign(t, jwt.SigningMethodHS256, secret, claims, nil)
		who, result := login.Authenticate(&Request{ClientID: "wiki", Password: []byte(token)})
		if result != tt.want || (result == BadToken && !strings.Contains(who.Err.Error(), "to jwtClaims")) {
			t.Errorf("%+v: %v, %v", tt, result, who.Err)
		}
	}
}
