"""unpack.py IMAGE ARCH DIR extracts one platform of an OCI archive into a directory.

It prints the image's user, working directory, entry point and environment variables, each on a
line.
"""

import json
import sys
import tarfile

image, arch, root = tarfile.open(sys.argv[1]), sys.argv[2], sys.argv[3]


def blob(descriptor):
    return image.extractfile("blobs/" + descriptor["digest"].replace(":", "/"))


manifest = json.load(image.extractfile("index.json"))
while "manifests" in manifest:
    fitting = [m for m in manifest["manifests"] if m.get("platform", {}).get("architecture", arch) == arch]
    manifest = json.load(blob(fitting[0]))
# Newer versions of Python would otherwise drop the owners.
tarfile.TarFile.extraction_filter = staticmethod(lambda member, _: member)
for layer in manifest["layers"]:
    tarfile.open(fileobj=blob(layer)).extractall(root, numeric_owner=True)
config = json.load(blob(manifest["config"]))["config"]
print(config["User"], config["WorkingDir"], config["Entrypoint"][0], *config["Env"], sep="\n")
