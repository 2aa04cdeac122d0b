"""Operations on objects: write, read, copy, append, rename, multipart upload, versions and annotations."""
