package auth_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestUserTiedToAClientID(t *testing.T) {
	const id = `pump "7":viewer`
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	file, _ := auth.SetPassword([]byte("ann:old"+auth.TieToClientID(id)+"\r\n"), "ann", hash)
	passwords, err := auth.ParsePasswords(file)
	testutil.Must(t, err)
	who, result := auth.NewPasswordFile(passwords).Authenticate(
		&auth.Request{HasUsername: true, Username: "ann", HasPassword: true, Password: []byte("secret")})
	_, own := auth.BindOff.ClientID(&who, id, false)
	_, other := auth.BindOff.ClientID(&who, "pump", false)
	if result != auth.Allowed || own != nil || other == nil {
		t.Fatalf("result %v; its own ID: %v; another ID: %v", result, own, other)
	}
	for _, option := range []string{` clientid=pump`, ` clientid=""`, ` clientid=`} {
		if _, err := auth.ParsePasswords([]byte("ann:" + hash + option)); err == nil {
			t.Errorf("accepted%s", option)
		}
	}
}
