"""A file tree in memory, which is written as a tar archive that depends only on its content."""
import gzip
import io
import os
import tarfile
from pathlib import Path, PurePosixPath


class Tree:
    """Paths are relative. Missing parent directories are created. Root owns every entry."""

    def __init__(self, mtime):
        self.mtime = mtime
        self.entries = {}

    def add(self, path, kind, mode, data=b"", target=""):
        path = PurePosixPath(path)
        if path.parent.name and path.parent not in self.entries:
            self.add_directory(path.parent)
        info = tarfile.TarInfo(str(path))
        info.type, info.mode, info.size, info.linkname, info.mtime = kind, mode, len(data), target, self.mtime
        self.entries[path] = (info, data)

    def add_directory(self, path, mode=0o755):
        self.add(path, tarfile.DIRTYPE, mode)

    def add_file(self, path, data, mode=0o644):
        self.add(path, tarfile.REGTYPE, mode, data.encode() if isinstance(data, str) else data)

    def add_link(self, path, target):
        self.add(path, tarfile.SYMTYPE, 0o777, target=target)

    def add_copy(self, path, source):
        """Adds a file, link or directory tree from disk. Of the permissions, only "executable" is kept."""
        if source.is_symlink():
            self.add_link(path, os.readlink(source))
        elif source.is_dir():
            for child in source.iterdir():
                self.add_copy(Path(path, child.name), child)
        else:
            self.add_file(path, source.read_bytes(), 0o755 if source.stat().st_mode & 0o100 else 0o644)

    def tar(self):
        """Returns the uncompressed archive."""
        output = io.BytesIO()
        with tarfile.open(fileobj=output, mode="w", format=tarfile.USTAR_FORMAT) as archive:
            for path in sorted(self.entries):
                info, data = self.entries[path]
                archive.addfile(info, io.BytesIO(data))
        return output.getvalue()


def compress(data):
    """Compresses with gzip. The header contains neither a time nor a file name."""
    output = io.BytesIO()
    with gzip.GzipFile(fileobj=output, mode="wb", compresslevel=6, mtime=0) as file:
        file.write(data)
    return output.getvalue()
