#!/bin/sh
# Makes an authority and a certificate for all nodes of docker-compose.yml in a directory, once.
set -eu
umask 077
cd "$1"
[ ! -f certificate.pem ] || exit 0
names=DNS:localhost,IP:127.0.0.1
for number in 1 2 3; do
    names=$names,DNS:node$number,DNS:replicator$number
done
curve="-newkey ec -pkeyopt ec_paramgen_curve:prime256v1"
# Python rejects an authority without a key usage since version 3.13.
openssl req -x509 $curve -nodes -days 3650 -subj "/CN=HyperbyteDB nodes" \
    -addext keyUsage=critical,keyCertSign,cRLSign -keyout authority.key -out authority.pem
openssl req $curve -nodes -subj /CN=node -keyout key.pem -out request.pem
echo "subjectAltName=$names" >names
openssl x509 -req -days 3650 -in request.pem -CA authority.pem -CAkey authority.key -CAcreateserial \
    -extfile names -out certificate.new
# Others read these; the keys are the nodes' own.
chmod 644 authority.pem certificate.new
chmod 755 .
mv certificate.new certificate.pem
