package rocketmqtest

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// ACL holds the credentials of an admin account. Brokers reject requests that are unsigned or
// signed with other credentials, unless those belong to an account from Cluster.CreateAccount.
//
// Versions 4.9.7 and 5.1.4 keep the account in conf/plain_acl.yml (aclEnable=true), reject requests
// with code 1 (SYSTEM_ERROR), and refuse secrets shorter than seven characters. Versions 5.4.0 and
// newer keep it in their store (authenticationEnabled=true) and reject requests with code 16
// (NO_PERMISSION).
type ACL struct {
	AccessKey, SecretKey string
}

const (
	plainACL              = "conf/plain_acl.yml" // relative to rocketmq.home.dir
	authenticationPackage = "org.apache.rocketmq.auth.authentication.provider."
	authorizationPackage  = "org.apache.rocketmq.auth.authorization.provider."
)

// plainACL reports whether this version uses the older, file-based ACL.
func (c *Cluster) plainACL() bool { return c.opts.Version == V497 || c.opts.Version == V514 }

func (b *Broker) configureACL() error {
	a := b.c.opts.ACL
	switch {
	case a == nil:
		return nil
	case b.c.plainACL():
		return b.configurePlainACL(a)
	}
	user, err := json.Marshal(map[string]string{"username": a.AccessKey, "password": a.SecretKey})
	if err != nil {
		return err
	}
	inner, err := json.Marshal(map[string]string{"accessKey": a.AccessKey, "secretKey": a.SecretKey})
	if err != nil {
		return err
	}
	b.Conf("authenticationEnabled", "true")
	b.Conf("authenticationProvider", authenticationPackage+"DefaultAuthenticationProvider")
	b.Conf("authenticationMetadataProvider", authenticationPackage+"LocalAuthenticationMetadataProvider")
	b.Conf("authorizationEnabled", "true")
	b.Conf("authorizationProvider", authorizationPackage+"DefaultAuthorizationProvider")
	b.Conf("authorizationMetadataProvider", authorizationPackage+"LocalAuthorizationMetadataProvider")
	b.Conf("initAuthenticationUser", string(user))
	b.Conf("innerClientAuthenticationCredentials", string(inner))
	return nil
}

func (b *Broker) configurePlainACL(a *ACL) error {
	b.Conf("aclEnable", "true")
	yml := fmt.Sprintf("accounts:\n- accessKey: %q\n  secretKey: %q\n  admin: true\n", a.AccessKey, a.SecretKey)
	return os.WriteFile(filepath.Join(b.dir, plainACL), []byte(yml), 0o600)
}

// signRequest adds the same fields as AclClientRPCHook: the access key, and an HMAC over all field
// values, sorted by field name, followed by the body.
func signRequest(fields map[string]string, body []byte, account *ACL) {
	fields["AccessKey"] = account.AccessKey
	mac := hmac.New(sha1.New, []byte(account.SecretKey))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		mac.Write([]byte(fields[name]))
	}
	mac.Write(body)
	fields["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
