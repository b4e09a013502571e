#!/bin/sh
# Creates the certificates of these tests with OpenSSL 3.0, which issues X.509 version 1 unless a
# certificate has extensions. All certificates except the CA certificates share one key.
set -eu
cd "$(dirname "$0")"
key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"; }
request() { openssl req -new -key "$1" -subj "/CN=$2"; }
issue() {
	file=$1 name=$2
	shift 2
	request leaf.key "$name" | openssl x509 -req -CA ca.crt -CAkey ca.key -days 36500 -out "$file" "$@"
}
key ca.key
key leaf.key
openssl req -x509 -key ca.key -subj /CN=ca -days 36500 -out ca.crt
request ca.key ca | openssl x509 -req -key ca.key -sha1 -days 36500 -out ca-v1-sha1.crt
key other.key
openssl req -x509 -key other.key -subj /CN=other -days 36500 -out other-ca.crt
echo subjectAltName=DNS:localhost >names
issue server.crt server -extfile names
issue negative.crt server -extfile names -set_serial -5
issue sha1.crt server -extfile names -sha1
issue v1.crt localhost
issue v1-other.crt elsewhere
issue client.crt device
echo subjectAltName=DNS:elsewhere >names
issue other-name.crt localhost -extfile names
openssl pkey -in leaf.key -aes256 -passout pass:phrase -out pkcs8.key
openssl pkey -in leaf.key -traditional -aes128 -passout pass:phrase -out legacy.key
mkdir -p capath
cp ca.crt "capath/$(openssl x509 -hash -noout -in ca.crt).0"
rm names ca.key other.key
