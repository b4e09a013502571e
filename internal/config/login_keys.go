package config

import (
	"errors"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// authKeys are about who may connect. A misspelled one ends the start, see loader.unknown.
func authKeys() []Key {
	return []Key{
		key(ServiceConf, "login", "", logins(), func(c *Config) *[]string { return &c.Auth.Methods },
			"Ways to log in, in the order in which they are asked; the first one that knows the client decides. Default: those whose keys are set, in this order. See docs/security.md."),
		key(ServiceConf, "passwordFile", "", files(), func(c *Config) *string { return &c.Auth.PasswordFile },
			"User names and hashed passwords of clients, as mosquitto's password_file has them; rocketmqtt passwd FILE USER writes it. A change takes effect within a second. A relative path starts at the conf directory."),
		key(ServiceConf, "jwtSecretFile", "", files(), func(c *Config) *string { return &c.JWT.SecretFile },
			"Secret of JSON Web Tokens that are signed with HS256, HS384 or HS512: the whole file but for the end of its line. A relative path starts at the conf directory."),
		key(ServiceConf, "jwtKeyFile", "", files(), func(c *Config) *string { return &c.JWT.KeyFile },
			"Public keys of JSON Web Tokens that are signed with RSA, ECDSA or Ed25519: PEM, or a JSON Web Key Set. A relative path starts at the conf directory."),
		key(ServiceConf, "jwtKeysUrl", "", urls(), func(c *Config) *string { return &c.JWT.KeysURL },
			"Where the JSON Web Key Set of an identity provider is. It is fetched again every jwtKeysRefresh, and when a token names an unknown key. Set aud and iss in jwtClaims too.", secretQuery),
		key(ServiceConf, "jwtKeysRefresh", "5m", durations(time.Second, 24*time.Hour, false), func(c *Config) *time.Duration { return &c.JWT.KeysRefresh },
			"How often jwtKeysUrl is fetched. Clients whose key has left the set are then disconnected."),
		key(ServiceConf, "jwtIn", TokenInPassword, oneOf(TokenInPassword, TokenInUsername), func(c *Config) *string { return &c.JWT.In },
			"Where clients put the token."),
		key(ServiceConf, "jwtUserClaim", "sub", texts(), func(c *Config) *string { return &c.JWT.UserClaim },
			"Claim of the token that is the user name: text or a number. A dot selects a nested claim."),
		key(ServiceConf, "jwtClaims", "", claims(), func(c *Config) *[]string { return &c.JWT.Claims },
			"Claims that a token must have, such as aud=mqtt,realm_access.roles=device,serial=${clientid}. "+
				"A list or a scope must contain the value. ${clientid} and ${username} are those that the client sends."),
		key(ServiceConf, "certificateUser", "", oneOf(auth.CommonName, auth.DNSName, auth.URIName, auth.EmailName), func(c *Config) *string { return &c.Auth.CertUser },
			"Name in a client certificate that is the user name: commonName, or the first alternative name of that kind. Set, or with login=certificate, who shows a certificate needs no password. Default: commonName."),
		key(ServiceConf, "username", "", texts(), func(c *Config) *string { return &c.Auth.Username },
			"User name that clients log in with by a signature.", java, exact,
			differs("is demanded before anything else a client sends counts; sessions belong to the user that began them")),
		key(ServiceConf, "secretKey", "", texts(), func(c *Config) *string { return &c.Auth.SecretKey },
			"Key of the password: Base64(HMAC-SHA1(secretKey, client id)).", java, exact, secret),
		key(ServiceConf, "bindClientId", string(auth.BindOff), oneOf(string(auth.BindOff), string(auth.BindEqual), string(auth.BindPrefix), string(auth.BindReplace)),
			func(c *Config) *string { return &c.Auth.BindClientID },
			"Ties the client ID to the authenticated user. equal: it must be the user name. prefix: it must be the user name, or user:anything. "+
				"replace: the user name becomes the client ID, like mosquitto's use_username_as_clientid. Anonymous clients must then send an empty client ID."),
		key(ServiceConf, "allowAnonymous", "", bools(), func(c *Config) *bool { return &c.Auth.AllowAnonymous },
			"Accept clients without login. Where there is a login too: those that give neither name nor password. Default: from this machine only, and only when there is no login."),
	}
}

// logins takes the names of logins, each once.
func logins() kind[[]string] {
	known := oneOf(auth.LoginFile, auth.LoginToken, auth.LoginHTTP, auth.LoginSignature, auth.LoginCertificate, auth.LoginAnonymous)
	k := list(", ", "file, jwt, http, signature, certificate or anonymous, several separated by commas", func(s string) error {
		_, err := known.parse(s)
		return err
	})
	split := k.parse
	k.parse = func(s string) ([]string, error) {
		v, err := split(s)
		seen := map[string]bool{}
		for i := range v {
			v[i], _ = known.parse(v[i]) // checked
			if seen[v[i]] {
				return nil, &entryError{v[i]}
			}
			seen[v[i]] = true
		}
		return v, err
	}
	return k
}

// urls takes what package hook can ask.
func urls() kind[string] {
	return kind[string]{
		allowed: "http://host/path or https://host/path, without user and password",
		parse: func(s string) (string, error) {
			base := redact.URL(s)
			return s, hook.CheckURL(base)
		},
		format: func(s string) string { return s },
	}
}

// claims takes pairs of a name and a value.
func claims() kind[[]string] {
	known := strings.NewReplacer("${clientid}", "", "${username}", "")
	return list(",", "name=value, several separated by commas, with ${clientid} and ${username}", func(s string) error {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" || value == "" || strings.Contains(known.Replace(value), "${") {
			return errors.New("no claim")
		}
		return nil
	})
}
