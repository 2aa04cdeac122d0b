import static org.junit.Assert.*;

import io.minio.*;
import io.minio.credentials.AssumeRoleProvider;
import io.minio.messages.*;
import java.io.ByteArrayInputStream;
import java.time.ZonedDateTime;
import java.util.*;
import org.junit.Test;

/** minio-java's XML reader insists on elements that other clients treat as optional. */
public class Operations {
  static final String ENDPOINT = System.getenv("AWS_ENDPOINT_URL");
  static final String BUCKET = System.getenv("BUCKET");
  static final String ACCESS_KEY = System.getenv("AWS_ACCESS_KEY_ID");
  static final String SECRET_KEY = System.getenv("AWS_SECRET_ACCESS_KEY");
  static final int PART_BYTES = 5 << 20;
  static final byte[] SMALL = "a,b\n".getBytes();
  static final byte[] LARGE = new byte[PART_BYTES + 1];

  static {
    new Random(0).nextBytes(LARGE);
  }

  final MinioClient client = MinioClient.builder().endpoint(ENDPOINT).credentials(ACCESS_KEY, SECRET_KEY).build();

  @Test
  public void aMultipartUploadReturnsItsEtag() throws Exception {
    String etag = put("multipart", LARGE).etag();
    String stored = client.statObject(about(StatObjectArgs.builder(), "multipart").build()).etag();
    assertEquals('"' + stored + '"', etag); // minio-java keeps the quotes only for a multipart upload
  }

  @Test
  public void objectsAreCopiedAndComposed() throws Exception {
    put("a b+é", LARGE);
    var source = about(CopySource.builder(), "a b+é").build();
    client.copyObject(about(CopyObjectArgs.builder(), "copy").source(source).build());
    assertArrayEquals(LARGE, get("copy"));
    var sources = List.of(new ComposeSource(source), about(ComposeSource.builder(), "copy").build());
    client.composeObject(about(ComposeObjectArgs.builder(), "both").sources(sources).build());
    assertArrayEquals(LARGE, Arrays.copyOfRange(get("both"), LARGE.length, 2 * LARGE.length));
  }

  @Test
  public void everyKindOfListingHasPagesAndObjectsAreRemoved() throws Exception {
    var names = List.of("listed/a b", "listed/a+b", "listed/é");
    for (String name : names) {
      put(name, SMALL);
    }
    assertEquals(names, namesIn(listing().includeUserMetadata(true).fetchOwner(true)));
    assertEquals(names, namesIn(listing().useApiVersion1(true)));
    assertEquals(names, namesIn(listing().includeVersions(true)));
    var objects = names.stream().map(DeleteObject::new).toList();
    var errors = client.removeObjects(RemoveObjectsArgs.builder().bucket(BUCKET).objects(objects).build());
    assertFalse(errors.iterator().hasNext());
    assertEquals(List.of(), namesIn(listing()));
  }

  @Test
  public void tagsAndRetentionAreReadBack() throws Exception {
    put("kept", SMALL);
    assertEquals(Map.of("a", "b c"), client.getObjectTags(about(GetObjectTagsArgs.builder(), "kept").build()).get());
    assertFalse(client.isObjectLegalHoldEnabled(about(IsObjectLegalHoldEnabledArgs.builder(), "kept").build()));
    var question = about(GetObjectRetentionArgs.builder(), "kept").build();
    assertNull(client.getObjectRetention(question));
    var retention = new Retention(RetentionMode.GOVERNANCE, ZonedDateTime.now().plusDays(1));
    client.setObjectRetention(about(SetObjectRetentionArgs.builder(), "kept").config(retention).build());
    assertEquals(RetentionMode.GOVERNANCE, client.getObjectRetention(question).mode());
  }

  @Test
  public void lifecycleAndEncryptionAreReadBack() throws Exception {
    var expiration = new Expiration((ZonedDateTime) null, 9, null);
    var rule = new LifecycleRule(Status.ENABLED, null, expiration, new RuleFilter(""), "rule", null, null, null);
    var lifecycle = new LifecycleConfiguration(List.of(rule));
    client.setBucketLifecycle(SetBucketLifecycleArgs.builder().bucket(BUCKET).config(lifecycle).build());
    lifecycle = client.getBucketLifecycle(GetBucketLifecycleArgs.builder().bucket(BUCKET).build());
    assertEquals("rule", lifecycle.rules().get(0).id());

    var encryption = SseConfiguration.newConfigWithSseS3Rule();
    client.setBucketEncryption(SetBucketEncryptionArgs.builder().bucket(BUCKET).config(encryption).build());
    encryption = client.getBucketEncryption(GetBucketEncryptionArgs.builder().bucket(BUCKET).build());
    assertEquals(SseAlgorithm.AES256, encryption.rule().sseAlgorithm());
  }

  @Test
  public void theSettingsOfANewBucketAreRead() throws Exception {
    var versioning = client.getBucketVersioning(GetBucketVersioningArgs.builder().bucket(BUCKET).build());
    assertEquals(VersioningConfiguration.Status.ENABLED, versioning.status());
    var notification = client.getBucketNotification(GetBucketNotificationArgs.builder().bucket(BUCKET).build());
    assertEquals(List.of(), notification.queueConfigurationList());
    assertEquals(Map.of(), client.getBucketTags(GetBucketTagsArgs.builder().bucket(BUCKET).build()).get());
    var lock = client.getObjectLockConfiguration(GetObjectLockConfigurationArgs.builder().bucket(BUCKET).build());
    assertNull(lock.mode());
    assertNull(client.getBucketReplication(GetBucketReplicationArgs.builder().bucket(BUCKET).build()));
  }

  @Test
  public void anArchiveIsUnpacked() throws Exception {
    var member = new SnowballObject("unpacked", new ByteArrayInputStream(SMALL), SMALL.length, null);
    client.uploadSnowballObjects(UploadSnowballObjectsArgs.builder().bucket(BUCKET).objects(List.of(member)).build());
    assertArrayEquals(SMALL, get("unpacked"));
  }

  @Test
  public void aQueryWithProgressMessagesReturnsItsRows() throws Exception {
    put("table.csv", SMALL);
    var query = about(SelectObjectContentArgs.builder(), "table.csv")
        .sqlExpression("select * from S3Object")
        .requestProgress(true)
        .inputSerialization(new InputSerialization(null, false, null, null, FileHeaderInfo.NONE, null, null, null))
        .outputSerialization(new OutputSerialization(null, null, null, QuoteFields.ASNEEDED, null));
    assertArrayEquals(SMALL, client.selectObjectContent(query.build()).readAllBytes());
  }

  @Test
  public void temporaryCredentialsReadAnObject() throws Exception {
    put("shared", SMALL);
    var provider = new AssumeRoleProvider(ENDPOINT, ACCESS_KEY, SECRET_KEY, 3600, null, null, null, null, null, null);
    var temporary = MinioClient.builder().endpoint(ENDPOINT).credentialsProvider(provider).build();
    assertArrayEquals(SMALL, temporary.getObject(about(GetObjectArgs.builder(), "shared").build()).readAllBytes());
  }

  @Test
  public void anUploadIsFoundAndCompletedFromItsListedParts() throws Exception {
    var async = MinioAsyncClient.builder().endpoint(ENDPOINT).credentials(ACCESS_KEY, SECRET_KEY).build();
    String name = "resumed";
    String id = async.createMultipartUploadAsync(BUCKET, null, name, null, null).get().result().uploadId();
    async.uploadPartAsync(BUCKET, null, name, SMALL, SMALL.length, id, 1, null, null).get();

    var uploads = async.listMultipartUploadsAsync(BUCKET, null, null, null, null, null, name, null, null, null).get();
    assertEquals(List.of(id), uploads.result().uploads().stream().map(Upload::uploadId).toList());
    var listed = async.listPartsAsync(BUCKET, null, name, 1000, 0, id, null, null).get().result().partList();
    Part[] parts = listed.stream().map(part -> new Part(part.partNumber(), part.etag())).toArray(Part[]::new);
    async.completeMultipartUploadAsync(BUCKET, null, name, id, parts, null, null).get();
    assertArrayEquals(SMALL, get(name));
  }

  static <B extends ObjectArgs.Builder<B, A>, A extends ObjectArgs> B about(B builder, String name) {
    return builder.bucket(BUCKET).object(name);
  }

  static ListObjectsArgs.Builder listing() {
    return ListObjectsArgs.builder().bucket(BUCKET).prefix("listed/").maxKeys(1);
  }

  List<String> namesIn(ListObjectsArgs.Builder listing) throws Exception {
    var names = new ArrayList<String>();
    for (var item : client.listObjects(listing.build())) {
      names.add(item.get().objectName());
    }
    return names;
  }

  ObjectWriteResponse put(String name, byte[] content) throws Exception {
    var request = about(PutObjectArgs.builder(), name).tags(Map.of("a", "b c"));
    return client.putObject(request.stream(new ByteArrayInputStream(content), -1, PART_BYTES).build());
  }

  byte[] get(String name) throws Exception {
    return client.getObject(about(GetObjectArgs.builder(), name).build()).readAllBytes();
  }
}
