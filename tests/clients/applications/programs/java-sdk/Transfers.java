import static org.junit.Assert.assertArrayEquals;
import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;

import java.io.ByteArrayInputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executors;
import java.util.zip.CRC32;
import org.junit.After;
import org.junit.Test;
import org.junit.runner.RunWith;
import org.junit.runners.Parameterized;
import software.amazon.awssdk.core.async.AsyncRequestBody;
import software.amazon.awssdk.core.async.AsyncResponseTransformer;
import software.amazon.awssdk.http.crt.AwsCrtAsyncHttpClient;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.services.s3.model.*;
import software.amazon.awssdk.transfer.s3.S3TransferManager;

/** Multipart transfers with the client of the AWS Common Runtime ("crt"), and with the Java client ("java"). */
@RunWith(Parameterized.class)
public class Transfers {
  static final URI ENDPOINT = URI.create(System.getenv("AWS_ENDPOINT_URL"));
  static final String BUCKET = System.getenv("BUCKET");
  static final long PART_BYTES = 5 << 20;
  static final Path SOURCE = Path.of("source");
  static final Path LARGE = SOURCE.resolve("large");

  final String kind;
  final S3AsyncClient s3;
  final byte[] large;

  @Parameterized.Parameters(name = "{0}")
  public static List<String> kinds() {
    return List.of("crt", "java");
  }

  public Transfers(String kind) throws Exception {
    this.kind = kind;
    s3 = kind.equals("crt") ? crtClient() : javaClient();
    large = Files.readAllBytes(LARGE);
  }

  @After
  public void close() {
    s3.close();
  }

  /** The caller compares the downloaded folder with the source. */
  @Test
  public void aFolderIsUploadedAndDownloaded() {
    try (var manager = S3TransferManager.builder().s3Client(s3).build()) {
      var upload = manager.uploadDirectory(request -> request.bucket(BUCKET).s3Prefix(kind).source(SOURCE));
      assertEquals(List.of(), upload.completionFuture().join().failedTransfers());
      var download = manager.downloadDirectory(request -> request
          .bucket(BUCKET)
          .listObjectsV2RequestTransformer(listing -> listing.prefix(kind + "/"))
          .destination(Path.of(kind)));
      assertEquals(List.of(), download.completionFuture().join().failedTransfers());
    }
  }

  @Test
  public void objectsWithEachChecksumAreReadAndCopied() {
    for (String algorithm : List.of("CRC32C", "CRC64NVME", "SHA256")) {
      s3.putObject(put(algorithm).checksumAlgorithm(algorithm).build(), LARGE).join();
      assertArrayEquals(large, get(algorithm));
      String copy = algorithm + "-copy";
      s3.copyObject(request -> request
          .sourceBucket(BUCKET).sourceKey(key(algorithm))
          .destinationBucket(BUCKET).destinationKey(key(copy))).join();
      assertArrayEquals(large, get(copy));
    }
  }

  @Test
  public void theCallerSuppliesTheChecksumOfTheWholeObject() {
    CRC32 crc = new CRC32();
    crc.update(large);
    String checksum = Base64.getEncoder().encodeToString(ByteBuffer.allocate(4).putInt((int) crc.getValue()).array());
    s3.putObject(put("whole").checksumCRC32(checksum).build(), LARGE).join();
    assertArrayEquals(large, get("whole"));
  }

  @Test
  public void aConditionalUploadWithTagsAndEncryptionSucceedsOnce() {
    var request = put("once").ifNoneMatch("*").serverSideEncryption("AES256").tagging("a=b").build();
    s3.putObject(request, LARGE).join();
    assertArrayEquals(large, get("once"));
    var refusal = assertThrows(CompletionException.class, () -> s3.putObject(request, LARGE).join());
    assertEquals(412, ((S3Exception) refusal.getCause()).statusCode());
  }

  @Test
  public void streamsOfUnknownLengthAreUploaded() {
    var reader = Executors.newSingleThreadExecutor();
    for (byte[] content : List.of(large, new byte[0])) {
      var body = AsyncRequestBody.fromInputStream(new ByteArrayInputStream(content), null, reader);
      s3.putObject(put("stream").build(), body).join();
      assertArrayEquals(content, get("stream"));
    }
    reader.shutdown();
  }

  static S3AsyncClient crtClient() {
    return S3AsyncClient.crtBuilder()
        .endpointOverride(ENDPOINT)
        .forcePathStyle(true)
        .minimumPartSizeInBytes(PART_BYTES)
        .build();
  }

  static S3AsyncClient javaClient() {
    return S3AsyncClient.builder()
        .endpointOverride(ENDPOINT)
        .forcePathStyle(true)
        .httpClientBuilder(AwsCrtAsyncHttpClient.builder())
        .multipartEnabled(true)
        .multipartConfiguration(multipart -> multipart.minimumPartSizeInBytes(PART_BYTES))
        .build();
  }

  String key(String name) {
    return kind + "-" + name;
  }

  PutObjectRequest.Builder put(String name) {
    return PutObjectRequest.builder().bucket(BUCKET).key(key(name));
  }

  byte[] get(String name) {
    var request = GetObjectRequest.builder().bucket(BUCKET).key(key(name)).checksumMode(ChecksumMode.ENABLED).build();
    return s3.getObject(request, AsyncResponseTransformer.toBytes()).join().asByteArrayUnsafe();
  }
}
