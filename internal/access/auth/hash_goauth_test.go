package auth

import (
	"errors"
	"testing"
)

// goAuthVectors are hashes of s3cret. The last three are from Python's hashlib, and the others from
// the pw tool of mosquitto-go-auth.
var goAuthVectors = map[string]string{
	"sha512": "PBKDF2$sha512$100$BUvktwtVf3s5uRUW8q7nOQ==$" +
		"HxZtED67VLiN2cfmDFegEcWgAiF4rn6uj6h0GbM0STvzkEfhDO3UeeD3Kn3d4rdj2lQeILUAhUs6aErVEg1arg==",
	"sha256":             "PBKDF2$sha256$100$FH/6Cy80XUYar//WBBDj4w==$R97pg1ZMXYiXk7IFUVJwqsNjSTB74ADvQmiA5nxxgFs=",
	"short salt and key": "PBKDF2$sha512$100$S3qMYA==$WISx9Xd2kcBUtvemqrWUOKGKSjdGTSPKUonXDvOiBpc=",
	"long key": "PBKDF2$sha256$100$lixKGiEg0Ixfb7zlsGIcHA==$" +
		"EGYaErA09KDPu4iEfX4iwnguU6lE6wlPQKIR1ehOd/6NG9mJG2k/bxtlvZ+/j4v6+sjYLrdXK+MlA5auOAvbaw==",
	"bcrypt": "$2a$04$ixCDgWxbLS3Qbry9w9Ej6.0GB231vc1n5TaH4zQFyQpl0.lrJDnjO",
	"argon2id": "$argon2id$v=19$m=4096,t=3,p=2$pXcWbz9Y8mW5K/H/OfcNUQ$" +
		"iGbdwHEER5v52h8Ya+9729bMOsDPjNkS1ezMdMn6VpDfv/Gef9epZWREamivMHpeq0Tr/2I+yc2WV+mzhdQwbw",

	"text that looks like Base64": "PBKDF2$sha256$901$YWJjZGVmZ2hpamts$KLxrJOeUEyGvSh3RR5r/glpO+ZCJBah9",
	"text":                        "PBKDF2$sha512$100$pepper&salt$GJs5oNIo61zcmfc8V1i0HVyIADMSJj+gcO84wiJFALQ=",
	"PHC":                         "$pbkdf2-sha512$i=100,l=32$AAECAwQFBgcICQoLDA0ODw$kFWAfH/+FLA5HoSu9HqzmzDNZ+js0Oj0aJ+vpVyA8E0",
}

func TestGoAuthPasswordFile(t *testing.T) {
	for name, hash := range goAuthVectors {
		f := NewPasswordFile(mustParse(t, "pump:"+hash))
		for _, login := range []string{"pump", "pump:", "pump:s3cre", "pump:s3cret2", "pump:" + hash} {
			if _, result := f.Authenticate(request("c", login)); result != WrongPassword {
				t.Errorf("%s: %q: %v", name, login, result)
			}
		}
		if _, result := f.Authenticate(request("c", "pump:s3cret")); result != Allowed {
			t.Errorf("%s: the right password: %v", name, result)
		}
		if allowed, _ := tryPassword(f, "s3cret\x00\xff"); allowed != (name != "bcrypt") {
			t.Errorf("%s: with bytes after a zero byte, allowed=%t", name, allowed)
		}
	}
}

// A node of version 0.7 would refuse such a user, while the other nodes admit it.
func TestUserListRefusesGoAuthPBKDF2(t *testing.T) {
	for name, hash := range goAuthVectors {
		var want error
		if name != "bcrypt" && name != "argon2id" {
			want = errGoAuthInList
		}
		if err := CheckUserHash(hash); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
