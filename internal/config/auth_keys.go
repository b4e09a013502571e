package config

import (
	"errors"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
)

// authKeys returns the keys that control who may connect.
func authKeys() []Key {
	return []Key{
		key(ServiceConf, "login", "", methodLists(), func(c *Config) *[]string { return &c.Auth.Methods },
			"Authentication methods, in the order in which they are tried. The first method that recognizes the client decides. "+
				"Default: every method that is configured, in the order in which the allowed values are listed. "+
				"users stands for the users that are managed through the API, and is part of the default if passwordFile is set. "+
				"See docs/guides/authentication.md.", mustAgreeAs(withoutAnonymous), comparedIf(hasPredefinedListener)),
		key(ServiceConf, "passwordFile", "", files(), func(c *Config) *string { return &c.Auth.PasswordFile },
			"File of client user names and password hashes, in the format of mosquitto's password_file. "+
				"Edit it with rocketmqtt passwd FILE USER. Changes take effect within a second. "+
				"A relative path is resolved against the conf directory."),
		key(ServiceConf, "jwtSecretFile", "", files(), func(c *Config) *string { return &c.JWT.SecretFile },
			"File that contains the secret for JSON Web Tokens signed with HS256, HS384 or HS512. "+
				"The whole file is the secret, except for trailing newlines. A relative path is resolved against the conf directory."),
		key(ServiceConf, "jwtKeyFile", "", files(), func(c *Config) *string { return &c.JWT.KeyFile },
			"File that contains the public keys for JSON Web Tokens signed with RSA, ECDSA or Ed25519, "+
				"as PEM or as a JSON Web Key Set. A relative path is resolved against the conf directory."),
		key(ServiceConf, "jwtKeysUrl", "", urls(), func(c *Config) *string { return &c.JWT.KeysURL },
			"URL of an identity provider's JSON Web Key Set. It is fetched every jwtKeysRefresh, "+
				"and whenever a token refers to an unknown key. It requires aud, or another claim than iss, in jwtClaims. "+
				"Only aud suffices for the shared keys of Entra ID, Google, Firebase, Apple, Facebook, GitHub Actions and gitlab.com.",
			secretURL),
		key(ServiceConf, "jwtKeysRefresh", "5m", durations(time.Second, 24*time.Hour, false),
			func(c *Config) *time.Duration { return &c.JWT.KeysRefresh },
			"How often jwtKeysUrl is fetched. Clients whose signing key is no longer in the set are then disconnected."),
		key(ServiceConf, "jwtIn", TokenInPassword, oneOf(TokenInPassword, TokenInUsername), func(c *Config) *string { return &c.JWT.In },
			"The CONNECT field in which clients send the token."),
		key(ServiceConf, "jwtUserClaim", "sub", texts(), func(c *Config) *string { return &c.JWT.UserClaim },
			"Token claim that holds the user name, as a string or a number. Use dots to select a nested claim.",
			mustAgree, comparedIfPredefined(usesTokens)),
		key(ServiceConf, "jwtClaims", "", claims(), func(c *Config) *[]string { return &c.JWT.Claims },
			"Claims that a token must have, such as aud=mqtt,realm_access.roles=device,serial=${clientid}. "+
				"If the token's claim is a list or a scope, it must contain the given value. "+
				"${clientid} and ${username} stand for the values that the client sends. "+
				"A token that has an aud is refused unless this key names it.",
			mustAgreeAs(unordered(",")), comparedIfPredefined(usesTokens)),
		key(ServiceConf, "certificateUser", "", certificateUsers(), func(c *Config) *string { return &c.Auth.CertUser },
			"Field of a client certificate that is used as the user name: commonName, the whole subject, "+
				"or the first subject alternative name of the given type. "+
				"If this is set or login lists certificate, clients that present a certificate need no password. Default: commonName.",
			mustAgreeAs(certificateField), comparedIf(hasPredefinedListener)),
		key(ServiceConf, "username", "", texts(), func(c *Config) *string { return &c.Auth.Username },
			"User name that clients send, either with password or with a signature (secretKey).", java, keepSpaces,
			differs("requires a client to authenticate before any other packet is processed; a session belongs to the user "+
				"that created it")),
		key(ServiceConf, "password", "", texts(), func(c *Config) *string { return &c.Auth.Password },
			"Password of the user that username names, for a broker that needs no passwordFile. "+
				"It requires username, and is ignored if secretKey is set.", keepSpaces, secret),
		key(ServiceConf, "secretKey", "", texts(), func(c *Config) *string { return &c.Auth.SecretKey },
			"Key for signature authentication. A client's password is Base64(HMAC-SHA1(secretKey, client ID)).",
			java, keepSpaces, secret, reloadable),
		key(ServiceConf, "previousSecretKey", "", texts(), func(c *Config) *string { return &c.Auth.PreviousSecretKey },
			"Key whose signatures stay valid while the devices move to secretKey. "+
				"Clients whose key is in neither setting are disconnected. See docs/migrate/signatures.md.",
			keepSpaces, secret, reloadable),
		key(ServiceConf, "bindClientId", string(auth.BindOff), bindings(), func(c *Config) *string { return &c.Auth.BindClientID },
			"Ties the client ID to the authenticated user. With equal, the ID must be the user name. "+
				"With prefix, it must be the user name or user:anything. "+
				"With replace, the user name becomes the client ID, like mosquitto's use_username_as_clientid. "+
				"Unless this is off, anonymous clients must send an empty client ID.", mustAgree, comparedIf(hasPredefinedListener)),
		key(ServiceConf, "allowAnonymous", "", bools(), func(c *Config) *bool { return &c.Auth.AllowAnonymous },
			"Accept clients without authentication. If an authentication method is also configured, "+
				"this applies only to clients that send neither a user name nor a password. "+
				"Default: such clients are accepted only from this machine, and only if no method is configured.",
			mustAgree, comparedIf(hasPredefinedListener)),
	}
}

// methodLists parses a list of authentication methods and rejects duplicates.
func methodLists() kind[[]string] {
	known := oneOf(auth.LoginFile, auth.LoginUsers, auth.LoginPassword, auth.LoginToken, auth.LoginHTTP,
		auth.LoginSignature, auth.LoginCertificate, auth.LoginAnonymous)
	const allowed = "a comma-separated list of file, users, password, jwt, http, signature, certificate or anonymous"
	k := list(", ", allowed, func(s string) error {
		_, err := known.parse(s)
		return err
	})
	split := k.parse
	k.parse = func(s string) ([]string, error) {
		v, err := split(s)
		seen := map[string]bool{}
		for i := range v {
			v[i], _ = known.parse(v[i]) // already validated
			if seen[v[i]] {
				return nil, &entryError{v[i]}
			}
			seen[v[i]] = true
		}
		return v, err
	}
	return k
}

// urls accepts the URLs that package hook can send requests to.
func urls() kind[string] {
	return kind[string]{
		allowed: "http://host/path or https://host/path, without credentials",
		parse: func(s string) (string, error) {
			base, _, _ := strings.Cut(s, "?")
			return s, hook.CheckURL(base)
		},
		suspect: suspectURL,
		format:  func(s string) string { return s },
	}
}

// claims parses a list of name=value pairs.
func claims() kind[[]string] {
	known := strings.NewReplacer("${clientid}", "", "${username}", "")
	return list(",", "comma-separated name=value pairs, which may contain ${clientid} and ${username}", func(s string) error {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" || value == "" || strings.Contains(known.Replace(value), "${") {
			return errors.New("invalid claim")
		}
		return nil
	})
}
